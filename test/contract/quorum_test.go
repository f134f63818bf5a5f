package contract

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/controller"
	"skylark/internal/protocol"
	"skylark/internal/testkit/freeport"
	"skylark/internal/testkit/launch"
)

// replicaVariable makes the test's program a broker, so that it can be killed.
const replicaVariable = "CONTRACT_REPLICA"

func TestMain(m *testing.M) {
	if os.Getenv(replicaVariable) == "" {
		os.Exit(m.Run())
	}
	o := brokerOptions(os.Args[1], os.Args[2], os.Args[3])
	o.Log = slog.Default()
	b, err := broker.New(o)
	if err == nil {
		err = b.Start()
	}
	if err != nil {
		panic(err)
	}
	_, _ = io.Copy(io.Discard, os.Stdin) // until the test has ended
}

// quorum is broker a as three replicas with SYNC_FLUSH, under a controller.
type quorum struct {
	*system
	controller string
	replicas   [3]replica
	master     *replica
}

type replica struct {
	port     int
	grpcAddr string
	process  *launch.Process
}

func (s *system) freePort(beside ...int) int {
	port, err := freeport.Find(beside...)
	require.NoError(s.t, err)
	return port
}

func newQuorum(s *system) *quorum {
	q := &quorum{system: s, controller: fmt.Sprint("127.0.0.1:", s.freePort())}
	c, err := controller.New(controller.Options{Log: quiet, Config: load(config.NewControllerSet(), s.dir+"/c", fmt.Sprintf(
		`controllerDLegerGroup=g controllerDLegerSelfId=n controllerDLegerPeers=n-%s controllerStorePath=%s/c
		bindAddress=127.0.0.1`, q.controller, s.dir))})
	require.NoError(s.t, err)
	require.NoError(s.t, c.Start())
	s.t.Cleanup(func() { q.killAll(); require.NoError(s.t, c.Close(context.Background())) })
	for i := range q.replicas {
		q.replicas[i] = replica{port: s.freePort(-2, 1), grpcAddr: fmt.Sprint("127.0.0.1:", s.freePort())}
	}
	return q
}

func (r *replica) kill() {
	if r.process != nil {
		_ = r.process.Kill() // it may have ended
		r.process = nil
	}
}

func (q *quorum) killAll() {
	for i := range q.replicas {
		q.replicas[i].kill()
	}
}

// failOver kills the master, and returns when another replica serves.
func (q *quorum) failOver() {
	q.master.kill()
	q.awaitMaster(2)
}

// start starts the replicas that do not run.
func (q *quorum) start(settings string) {
	for i := range q.replicas {
		r := &q.replicas[i]
		if r.process != nil {
			continue
		}
		dir := fmt.Sprint(q.dir, "/a", i)
		cmd := exec.Command(os.Args[0], r.grpcAddr, dir, fmt.Sprintf(`brokerName=a namesrvAddr=%s bindAddress=127.0.0.1
			listenPort=%d haListenPort=%d brokerIP2=127.0.0.1 controllerAddr=%s enableControllerMode=true haAckRule=majority
			totalReplicas=3 flushDiskType=SYNC_FLUSH syncFlushTimeout=60000 slaveTimeout=60000
			controllerHeartBeatTimeoutMills=30000 %s`, q.namesrv, r.port, r.port+1, q.controller, settings))
		cmd.Env = append(os.Environ(), replicaVariable+"=true")
		_, err := cmd.StdinPipe()
		require.NoError(q.t, err)
		r.process, err = launch.Command(dir+".log", cmd)
		require.NoError(q.t, err)
		require.NoError(q.t, r.process.AwaitPort(q.t.Context(), r.grpcAddr))
	}
	q.awaitMaster(len(q.replicas))
}

// awaitMaster waits until the controller and the name server name a master that can confirm a change.
func (q *quorum) awaitMaster(inSync int) {
	await(q.t, "a master that serves", true, func() bool {
		var set body.SyncStateSet
		info, err := q.client.Do(q.t.Context(), q.controller,
			protocol.NewRequest(codec.ReqControllerGetReplicaInfo, &codec.GetReplicaInfoRequestHeader{BrokerName: "a"}))
		if err != nil || body.Decode(info.Body, &set) != nil || len(set.SyncStateSet) < inSync {
			return false
		}
		for i := range q.replicas {
			if r := &q.replicas[i]; r.process != nil && strings.HasSuffix(info.Get("masterAddress"), fmt.Sprint(":", r.port)) {
				q.master, q.ports["a"] = r, r.port
				routes, err := q.client.Do(q.t.Context(), q.namesrv, codec.NewRequest(codec.ReqGetBrokerClusterInfo))
				return err == nil && regexp.MustCompile(`0"?:"`+q.addr("a")).Match(routes.Body) &&
					q.client.CreateGroup(q.t.Context(), q.addr("a"), body.NewSubscriptionGroupConfig("probe")) == nil
			}
		}
		return false
	})
}
