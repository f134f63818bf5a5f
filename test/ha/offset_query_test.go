//go:build interop

package ha

import (
	"bufio"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/internal/testkit/javaoracle"
	"skylark/test/internal/rig"
)

// A consumer that learns "no offset" begins at the end of the queue. It must not learn that from a proxy without a master.
func TestOffsetQueryWithoutMaster(t *testing.T) {
	for _, version := range []string{"4.9.8", javaoracle.Version55} {
		b := &balanced{Cluster: rig.New(t, client.Options{}), logs: map[int]string{}}
		namesrv, broker, proxy := b.port(), b.port(), b.port()
		b.server(namesrv, "namesrv")
		master := b.server(broker, balancedBroker+"brokerName=broker-a -n %s", rig.Local(namesrv))
		b.server(proxy, "proxy grpcServerPort=%d remotingListenPort=%d -n %s", b.port(), proxy, rig.Local(namesrv))
		b.Await("the broker has the topic", func() bool {
			return b.command("admin topic create orders --queues 1 -n %s", rig.Local(namesrv)).Run() == nil
		})
		b.run("admin group create orders -n %s", rig.Local(namesrv))
		require.NoError(t, b.Client.CommitOffset(t.Context(), rig.Local(broker), "orders", "orders", 0, 7))

		program := b.java("rocketmq-tools", version, "Offsets.java")
		cmd := exec.CommandContext(t.Context(), program[0], append(program[1:], rig.Local(proxy), "orders")...)
		in, err := cmd.StdinPipe()
		require.NoError(t, err)
		out, err := cmd.StdoutPipe()
		require.NoError(t, err)
		require.NoError(t, cmd.Start())
		lines := bufio.NewScanner(out)
		ask := func() string {
			_, err := fmt.Fprintln(in, 0)
			require.NoError(t, err)
			for lines.Scan() && !strings.HasPrefix(lines.Text(), "offset ") {
				t.Log(lines.Text())
			}
			return lines.Text()
		}
		require.Equal(t, "offset 7", ask(), version)
		require.NoError(t, master.Kill())
		require.Equal(t, "offset -2", ask(), version)
		require.NoError(t, in.Close())
		require.NoError(t, cmd.Wait())
	}
}
