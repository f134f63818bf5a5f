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
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/controller"
	"skylark/internal/testkit/launch"
	"skylark/test/internal/rig"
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
	cluster    *rig.Cluster
	controller string
	replicas   [3]replica
	master     *replica
}

type replica struct {
	port     int
	grpcAddr string
	process  *launch.Process
}

func newQuorum(s *system) *quorum {
	q := &quorum{system: s, controller: rig.Local(rig.FreePort(s.t))}
	q.cluster = rig.New(s.t, client.Options{CallTimeout: waitLimit, Log: quiet})
	c, err := controller.New(controller.Options{Log: quiet, Config: load(config.NewControllerSet(), s.dir+"/c", fmt.Sprintf(
		`controllerDLegerGroup=g controllerDLegerSelfId=n controllerDLegerPeers=n-%s controllerStorePath=%s/c
		bindAddress=127.0.0.1`, q.controller, s.dir))})
	require.NoError(s.t, err)
	require.NoError(s.t, c.Start())
	s.t.Cleanup(func() { require.NoError(s.t, c.Close(context.Background())) })
	for i := range q.replicas {
		q.replicas[i] = replica{port: rig.FreePort(s.t, -2, 1), grpcAddr: rig.Local(rig.FreePort(s.t))}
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
		r.process = rig.Keep(q.t, dir+".log", cmd)
		require.NoError(q.t, r.process.AwaitPort(q.t.Context(), r.grpcAddr))
	}
	q.awaitMaster(len(q.replicas))
}

// awaitMaster waits until the controller and the name server name a master that can confirm a change.
func (q *quorum) awaitMaster(inSync int) {
	q.cluster.AwaitWithin(waitLimit, "a master that serves", func() bool {
		info := q.cluster.Replicas(q.controller, "a")
		if info == nil || len(info.InSyncReplicas) < inSync {
			return false
		}
		for i := range q.replicas {
			if r := &q.replicas[i]; r.process != nil && strings.HasSuffix(info.MasterAddress, fmt.Sprint(":", r.port)) {
				q.master, q.ports["a"] = r, r.port
				routes, err := q.client.Do(q.t.Context(), q.namesrv, codec.NewRequest(codec.ReqGetBrokerClusterInfo))
				return err == nil && regexp.MustCompile(`0"?:"`+q.addr("a")).Match(routes.Body) &&
					q.client.CreateGroup(q.t.Context(), q.addr("a"), body.NewSubscriptionGroupConfig("probe")) == nil
			}
		}
		return false
	})
}
