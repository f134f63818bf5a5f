//go:build interop

package handover

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/test/internal/rig"
)

// dledger follows docs/manual/migration.md with a group of three Java brokers, of which n0 has fallen behind.
// Then it kills the
// master and replaces its disk.
func (r *relay) dledger(java string, end ending) {
	t, dirs := r.t, r.dledgerGroup()
	lives := make([]*life, len(dirs))
	for i, d := range dirs {
		lives[i] = d.start(t, java)
	}
	awaitMaster(t, lives[2])
	r.b.round(t, lives[2])
	lives[0].kill(t)
	r.b.round(t, lives[2])
	if java != java49 {
		w := &writer{t: t, l: lives[2], b: r.b}
		w.topic(topicTx, 1, nil)
		newTxProducer(t, lives[2]).write()
	}
	require.Contains(t, runTool(t, 3, "store", "import", dirs[2].store(), t.TempDir()), "a broker is running")
	if end == clean {
		lives[2].stop(t)
		lives[1].stop(t)
	} else {
		r.b.load(t, lives[2], minAcked)
		lives[1].kill(t)
		r.d = dirs[2]
		r.checkConfig(lives[2], end)
	}
	r.b.mayTwice = end != clean
	for _, d := range dirs {
		d.importStore(t)
		d.props["transactionTimeOut"], d.props["transactionCheckInterval"] = "3000", "1000"
	}
	for _, i := range []int{0, 2, 1} {
		lives[i] = dirs[i].start(t, skylark)
	}
	r.b.moveFirstRecords(t)
	master := awaitMaster(t, lives[2])
	r.stored = r.b.check(t, master, nil)
	if java != java49 {
		newTxProducer(t, master).awaitOpen()
	}
	r.b.awaitDelayed(t, master, time.Now().Add(time.Minute))
	r.write(master)
	requireSameLogs(t, dirs)

	master.kill(t)
	master = awaitMaster(t, lives[:2]...)
	r.b.checkSent(t, master, master.snapshot(t, r.stored))
	require.NoError(t, os.RemoveAll(dirs[2].store()))
	master = awaitMaster(t, dirs[2].start(t, skylark)) // it is the preferred leader
	r.b.checkSent(t, master, master.snapshot(t, r.stored))
	r.b.checkTables(t, master)
}

func (r *relay) dledgerGroup() (dirs []*directory) {
	var peers []string
	for i := range 3 {
		d := &directory{root: filepath.Join(r.d.root, fmt.Sprint("n", i)), port: r.d.port + 300*i, props: maps.Clone(r.d.props)}
		dirs, peers = append(dirs, d), append(peers, fmt.Sprintf("n%d-%s", i, rig.Local(d.port+3)))
	}
	for i, d := range dirs {
		maps.Copy(d.props, map[string]string{"enableDLegerCommitLog": "true", "dLegerGroup": "g", "preferredLeaderId": "n2",
			"dLegerPeers": strings.Join(peers, ";"), "dLegerSelfId": fmt.Sprint("n", i), "brokerName": fmt.Sprint("g", r.d.port),
			"transactionCheckMax": "1000"})
	}
	return dirs
}

// runTool runs the binary, which must end with a certain code, and returns its output.
func runTool(t *testing.T, code int, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), rig.Binary(t), args...)
	out, _ := cmd.CombinedOutput()
	require.Equal(t, code, cmd.ProcessState.ExitCode(), "%v: %s", args, out)
	return string(out)
}

func (d *directory) importStore(t *testing.T) {
	conf, store := d.skylarkConf(t, d.port), d.store()
	require.Contains(t, runTool(t, 1, "broker", "-c", conf), "skylark store import")
	runTool(t, 0, "store", "import", "-c", conf, store, store+".new")
	require.NoError(t, os.Rename(store, store+".dledger"))
	require.NoError(t, os.Rename(store+".new", store))
	runTool(t, 0, "store", "verify", "-c", conf, store)
}

// moveFirstRecords gives the first message of each log file the id that it has after an import.
func (b *ledger) moveFirstRecords(t *testing.T) {
	for _, m := range b.sent {
		host, p, err := codec.ParseOffsetMsgID(m.id)
		if require.NoError(t, err); p%(1<<20) == 48 {
			m.id = string(codec.AppendOffsetMsgID(nil, host, p-48))
		}
	}
}

// awaitMaster returns the first of some brokers that accepts a message.
func awaitMaster(t *testing.T, lives ...*life) (master *life) {
	t.Helper()
	var err error
	require.True(t, poll(2*time.Minute, func() bool {
		return slices.ContainsFunc(lives, func(l *life) bool {
			var sent *client.SendResult
			master = l
			sent, err = l.client.Send(l.ctx, l.addr, &codec.SendMessageHeader{ProducerGroup: []byte(producerGroup),
				Topic: []byte("BenchmarkTest")}, []byte("probe"))
			return err == nil && sent.Code == codec.RespSuccess
		})
	}), "no master: %v", err)
	return master
}

// requireSameLogs waits until the first log files are equal.
func requireSameLogs(t *testing.T, dirs []*directory) {
	for from := 0; from < 4<<20; from += 1 << 20 {
		name := fmt.Sprintf("%020d", from)
		for _, d := range dirs[1:] {
			require.True(t, poll(lateLimit, func() bool {
				a, _ := os.ReadFile(dirs[0].store("commitlog", name))
				b, err := os.ReadFile(d.store("commitlog", name))
				return err == nil && bytes.Equal(a, b)
			}), "%s of %s", name, d.root)
		}
	}
}
