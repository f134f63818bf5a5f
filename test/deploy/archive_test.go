//go:build interop

package deploy

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/test/internal/rig"
)

// tryQuickStart runs the commands of RocketMQ's quick start in an unpacked archive.
func (s *site) tryQuickStart(dir string) {
	s.output("cp", "-a", dir, "other installation")
	namesrv, shell := s.port(), fmt.Sprintf("-C %s/%s HOME=%s sh bin/", s.dir, dir, s.dir)
	names := s.start("env", shell+"mqnamesrv bindAddress=127.0.0.1 listenPort=%d", namesrv)
	require.NoError(s.t, names.AwaitPort(s.t.Context(), rig.Local(namesrv)))
	broker := s.start("env", shell+"mqbroker -n localhost:%d --enable-proxy brokerIP1=127.0.0.1 bindAddress=127.0.0.1 "+
		"listenPort=%d grpcServerPort=%d remotingListenPort=0"+smallBroker, namesrv, s.port(), s.port())
	ready := regexp.MustCompile(`(?s)The broker\[.*boot success.*rocketmq-proxy startup successfully`)
	require.Eventually(s.t, func() bool { return ready.MatchString(broker.Tail()) }, waitLimit, 20*time.Millisecond)

	out, err := exec.Command("sh", s.dir+"/other installation/bin/mqshutdown", "broker").Output()
	require.Error(s.t, err)
	require.Equal(s.t, "No mqbroker running.\n", string(out))
	s.output("ln", "-s", dir+"/bin/mqadmin", "linked")
	require.Contains(s.t, s.output("sh", "linked", "clusterList", "-n", rig.Local(namesrv)), "DefaultCluster")
	for _, class := range []string{"Producer", "Consumer"} {
		require.Contains(s.t, s.output("env", "NAMESRV_ADDR="+rig.Local(namesrv), "sh", dir+"/bin/tools.sh",
			"org.apache.rocketmq.example.quickstart."+class, "--timeout", "1m"), "1000")
	}
	require.Contains(s.t, s.output("cat", s.dir+"/logs/rocketmqlogs/namesrv.log"), "The Name Server boot success")
	s.sendAndReceive(dir+"/bin/skylark", rig.Local(namesrv))
	require.Contains(s.t, s.output("sh", dir+"/bin/mqshutdown", "broker"), fmt.Sprintf("mqbroker(%d) OK", broker.Pid()))
	require.Eventually(s.t, func() bool { return broker.Ended() != nil }, waitLimit, 20*time.Millisecond)
	require.NoError(s.t, names.Ended())
	s.output("sh", dir+"/bin/mqshutdown", "namesrv")
	require.Eventually(s.t, func() bool { return names.Ended() != nil }, waitLimit, 20*time.Millisecond)

	for file := range strings.FieldsSeq(s.output("find", dir+"/conf", "-type", "f")) {
		server := regexp.MustCompile(`broker|controller|proxy`).FindString(filepath.Base(file))
		require.NotContains(s.t, s.output("sh", "-c", fmt.Sprintf("%s/bin/mq%s -c %s -p 2>&1", dir, server, file)), "level=WARN")
	}
}
