//go:build interop

package controller

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/testkit/javaoracle"
	"skylark/test/internal/rig"
)

// again starts a broker that was killed.
func (s *site) again(id int64) { require.NoError(s, s.Spawn(s.brokers[id])) }

// elect moves the role by hand.
func (s *site) elect(id int64) {
	s.Helper()
	req := codec.NewRequest(codec.ReqControllerElectMaster)
	codec.EncodeHeader(req, &codec.ElectMasterRequestHeader{ClusterName: "DefaultCluster", BrokerName: group, BrokerID: id,
		DesignateElect: true})
	ctx, cancel := s.ctx()
	defer cancel()
	a, err := s.Client.Call(ctx, s.leader(), req)
	require.NoError(s, err)
	require.Equal(s, codec.RespSuccess, a.Code, a.Remark)
}

// unconfirmed has the master store messages that its slave does not get, while nobody can take the slave out of the
// SyncStateSet: they must not be acknowledged. Then the slave comes back without the master.
func (s *site) unconfirmed(master, slave int64) {
	s.Helper()
	for _, p := range s.controllers { // not only stopped: they would find the request when they go on
		require.NoError(s, p.Kill())
	}
	require.NoError(s, s.brokers[slave].Kill())
	for i := range 3 {
		ctx, cancel := s.ctx()
		r, err := s.Client.Send(ctx, s.brokers[master].Addr(), &codec.SendMessageHeader{ProducerGroup: []byte("p"),
			Topic: []byte("T"), DefaultTopic: []byte("TBW102"), DefaultTopicQueueNums: 1, BornTimestamp: time.Now().UnixMilli()},
			fmt.Appendf(nil, "lost %d", i))
		cancel()
		if err == nil {
			s.Logf("answer to a message that only one has: %s", codec.ResponseCodeName(r.Code))
			require.NotEqual(s, codec.RespSuccess, r.Code)
		}
	}
	require.NoError(s, s.brokers[master].Kill())
	for i := range 3 {
		s.startController(i)
	}
	s.again(slave)
}

// commitLog is the whole log of a broker that does not run, without the zeros behind its end.
func (s *site) commitLog(id int64) string {
	files, err := filepath.Glob(filepath.Join(s.brokers[id].Dir, "store", "commitlog", "0*"))
	require.NoError(s, err)
	slices.Sort(files)
	var all strings.Builder
	for _, f := range files {
		b, err := os.ReadFile(f)
		require.NoError(s, err)
		all.Write(b)
	}
	return strings.TrimRight(all.String(), "\x00")
}

// equalLogs stops both brokers and compares every byte.
func (s *site) equalLogs() {
	s.Helper()
	require.NoError(s, s.brokers[2].Stop())
	require.NoError(s, s.brokers[1].Stop())
	a, b := s.commitLog(1), s.commitLog(2)
	require.NotEmpty(s, a)
	for i := range min(len(a), len(b)) {
		require.Equal(s, a[i], b[i], "byte %d of %d, %d", i, len(a), len(b))
	}
	require.Equal(s, len(a), len(b))
	for id := range int64(2) {
		epochs, err := os.ReadFile(filepath.Join(s.brokers[id+1].Dir, "store", "epochFileCheckpoint"))
		require.NoError(s, err)
		s.Logf("epochs of broker %d:\n%s", id+1, epochs)
	}
	require.NotContains(s, a, "lost ")
}

// A Java and a Skylark broker are one group under Skylark's controllers, each of them master and slave in turn; what was
// acknowledged stays, and what was not is cut on both sides.
func TestMixedPair(t *testing.T) {
	s := newSite(t)
	// A master of 5.5 drops a disconnected slave from its SyncStateSet before a controller has agreed, and then
	// acknowledges what it alone has.
	s.java = javaoracle.Version53
	s.namesrv(nil)
	s.startControllers()
	s.startPair(s.java, rig.Skylark)

	t.Log("the Java master is killed, with messages that nobody else has")
	s.unconfirmed(1, 2)
	s.await("ours is master", 2, 2)
	s.check(2)
	s.send(2, 10)
	s.again(1)
	s.await("Java's follows it", 2, 1, 2)
	s.send(2, 20)

	t.Log("ours is killed, with messages that nobody else has")
	s.unconfirmed(2, 1)
	s.await("Java's is master", 1, 1)
	s.check(1)
	s.send(1, 10)
	s.again(2)
	s.await("ours follows it", 1, 1, 2)
	kept, err := filepath.Glob(filepath.Join(s.brokers[2].Dir, "store", "diverged-*"))
	require.NoError(t, err)
	require.NotEmpty(t, kept, "what ours had for itself is kept")
	s.send(1, 20)

	t.Log("the role goes to and fro, without and with messages in between")
	for n := range 3 {
		s.elect(2)
		s.await("ours is master", 2, 1, 2)
		s.send(2, 5*n)
		s.elect(1)
		s.await("Java's is master", 1, 1, 2)
		s.send(1, 5*n)
	}
	s.check(1)
	s.elect(2)
	s.await("ours is master", 2, 1, 2)
	s.check(2)
	s.equalLogs()
}
