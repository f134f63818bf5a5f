//go:build interop

package interop

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/testkit/javaoracle"
	"skylark/test/internal/rig"
)

// brokerAbove is how far a broker's port is above the name server's.
const brokerAbove = 11

const readyTimeout = 60 * time.Second

// system is what the clients talk to.
type system struct {
	*rig.Cluster
	cluster, brokerName, broker string
	grpc                        string // of a Skylark that was started here

	stop  func() error
	ended func() error    // not nil once the started process has ended by itself
	done  <-chan struct{} // closed then; nil if no process was started
}

// brokerProperties are what the scenarios ask for, under Java's names.
const brokerProperties = `brokerClusterName=DefaultCluster
brokerIP1=127.0.0.1
autoCreateTopicEnable=true
autoCreateSubscriptionGroup=true
enablePropertyFilter=true
queueLockReleaseOnClose=true
transactionTimeOut=3000
transactionCheckInterval=3000
traceTopicEnable=true
recallMessageEnable=true
mappedFileSizeCommitLog=67108864
diskMaxUsedSpaceRatio=95
`

// startSystem starts what the flags ask for and waits until a broker is registered.
func startSystem(t *testing.T, w *work) *system {
	w.admin.CallTimeout = 10 * time.Second
	sys := &system{Cluster: rig.New(t, w.admin), stop: func() error { return nil }, ended: func() error { return nil }}
	sys.Namesrv = *flagNamesrv
	want := "" // the broker's name, so that nobody else's system is taken for ours
	switch {
	case sys.Namesrv != "":
	case *flagTarget == "java":
		ns, broker := ports(t)
		sys.Start(rig.Server{Role: "namesrv", Kind: javaoracle.Version55, Port: ns})
		sys.Start(rig.Server{Role: "broker", Kind: javaoracle.Version55, Port: broker})
		want = "broker-a"
	case *flagTarget == "skylark":
		want = startSkylark(t, w, sys)
	default:
		require.Fail(t, "-target", "neither skylark nor java: %q", *flagTarget)
	}
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	end := time.After(readyTimeout)
	for err := sys.discover(t.Context(), want); err != nil; err = sys.discover(t.Context(), want) {
		require.NoError(t, sys.ended(), "the system ended before it was ready")
		select {
		case <-tick.C:
		case <-end:
			require.NoError(t, err, "no broker is registered at %s", sys.Namesrv)
		}
	}
	fmt.Printf("name server %s, broker %s %s of %s\n", sys.Namesrv, sys.brokerName, sys.broker, sys.cluster)
	return sys
}

// ports are those of a started system: the name server's and the broker's.
func ports(t *testing.T) (ns, broker int) {
	if *flagPort != 0 {
		return *flagPort, *flagPort + brokerAbove
	}
	// The broker listens two below for clients of old, and one above for replication. gRPC is one above the name server.
	ns = rig.FreePort(t, 1, brokerAbove-2, brokerAbove, brokerAbove+1)
	return ns, ns + brokerAbove
}

// startSkylark starts one and returns its broker's name.
func startSkylark(t *testing.T, w *work, sys *system) string {
	dir := t.TempDir()
	conf, nsConf := filepath.Join(dir, "broker.conf"), filepath.Join(dir, "namesrv.conf")
	nsPort, brokerPort := ports(t)
	name := "broker-" + w.runID
	text := brokerProperties + w.settings + "brokerName=" + name + "\nlistenPort=" + strconv.Itoa(brokerPort) + "\n"
	if name := os.Getenv("REACTOR"); name != "" {
		text += "reactor=" + name + "\n"
	}
	require.NoError(t, os.WriteFile(conf, []byte(text), 0o644))
	require.NoError(t, os.WriteFile(nsConf, []byte("orderMessageEnable=true\n"), 0o644))
	sys.Namesrv, sys.grpc = rig.Local(nsPort), rig.Local(nsPort+1)
	p := rig.Keep(t, w.logs+"/skylark.log", exec.Command(rig.Binary(t), "standalone", "--data", dir+"/data",
		"-c", conf, "--namesrv-conf", nsConf, "--namesrv-port", strconv.Itoa(nsPort), "grpcServerPort="+strconv.Itoa(nsPort+1)))
	sys.done, sys.ended = p.Done(), p.Ended
	sys.stop = func() error { return cmp.Or(p.Ended(), p.Stop()) }
	return name
}

var (
	clusterKey = regexp.MustCompile(`"cluster":"([^"]+)"`)
	nameKey    = regexp.MustCompile(`"brokerName":"([^"]+)"`)
	masterKey  = regexp.MustCompile(`"brokerAddrs":\{[^}]*"?\b0"?:"([^"]+)"`)
)

// discover asks the name server for its brokers and takes the first master, which has to
// be the one of the name that is wanted, if any.
// The answer is no standard JSON, its map has numbers as keys: three expressions are enough to read it.
func (s *system) discover(ctx context.Context, want string) error {
	answer, err := s.Client.Do(ctx, s.Namesrv, codec.NewRequest(codec.ReqGetBrokerClusterInfo))
	if err != nil {
		return err
	}
	body := answer.Body
	fields := map[*regexp.Regexp]*string{clusterKey: &s.cluster, nameKey: &s.brokerName, masterKey: &s.broker}
	for key, field := range fields {
		m := key.FindSubmatch(body)
		if m == nil {
			return fmt.Errorf("no %s in %q", key, body)
		}
		*field = string(m[1])
	}
	if want != "" && s.brokerName != want {
		return fmt.Errorf("%s has broker %s, which is not ours, %s", s.Namesrv, s.brokerName, want)
	}
	return nil
}
