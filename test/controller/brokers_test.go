//go:build interop

package controller

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/test/internal/rig"
)

// Two of our brokers under a Java controller: ids, roles, elections and the SyncStateSet are as with ours.
func TestOursWithJavaController(t *testing.T) {
	s := newSite(t)
	s.namesrv(nil)
	s.controllers[address(1)] = s.startJavaController(1) // the others of controllerAddr are down
	require.Eventually(t, func() bool { return s.leader() != "" }, readyTimeout, 100*time.Millisecond, "it leads")
	s.startPair(rig.Skylark, rig.Skylark)

	t.Log("the master is killed")
	killed := time.Now()
	require.NoError(t, s.brokers[1].Kill())
	s.await("the other one is master", 2, 2)
	t.Logf("elected %v after kill -9", time.Since(killed).Round(time.Millisecond))
	s.send(2, 1)
	t.Logf("a send succeeds %v after it", time.Since(killed).Round(time.Millisecond))
	s.check(2)
	s.again(1)
	s.await("it follows", 2, 1, 2)
	s.send(2, 20)
	s.elect(1)
	s.await("it is master again", 1, 1, 2)
	s.send(1, 20)
	s.check(1)
	for id, name := range map[int64]string{1: "DefaultCluster#pair#1", 2: "DefaultCluster#pair#2"} {
		b, err := os.ReadFile(filepath.Join(s.brokers[id].Dir, "store", "brokerIdentity"))
		require.NoError(t, err)
		require.Equal(t, name, string(b))
	}
}

// A live pair of Java brokers becomes ours, one broker after the other, on their directories and with their ids; and back.
func TestMoveLive(t *testing.T) {
	s := newSite(t)
	s.namesrv(nil)
	s.startControllers()
	s.startPair(s.java, s.java)

	move := func(id, other int64, kind string) {
		t.Helper()
		require.NoError(t, s.brokers[id].Stop())
		s.await("the other one is alone", other, other)
		s.startBroker(kind, id)
		s.await("both are in sync", other, 1, 2)
		s.send(other, 10)
		s.elect(id)
		s.await("it is master", id, 1, 2)
		s.send(id, 10)
		s.check(id)
	}
	move(2, 1, rig.Skylark)
	move(1, 2, rig.Skylark)
	s.elect(2)
	s.await("both are ours", 2, 1, 2)
	s.send(2, 10)
	t.Log("and back")
	move(1, 2, s.java)
	move(2, 1, s.java)
	s.Await("the route", func() bool { return s.route() == s.brokers[2].Addr() })
}

// Three of our brokers under three controllers: kill -9 of the master, over and over. How long sends fail is logged.
func TestFailoverTimes(t *testing.T) {
	s := newSite(t)
	s.namesrv(nil)
	s.startControllers()
	s.startPair(rig.Skylark, rig.Skylark)
	for round := range 6 {
		master, other := int64(1+round%2), int64(2-round%2)
		killed := time.Now()
		require.NoError(t, s.brokers[master].Kill())
		s.fastSend(other)
		out := time.Since(killed).Round(time.Millisecond)
		t.Logf("round %d: a send succeeds %v after kill -9", round, out)
		require.Less(t, out, 3*time.Second)
		s.again(master)
		s.await("it is back", other, 1, 2)
		s.send(other, 20)
		s.check(other)
	}
	text := mqadmin(t, s.dir, "getBrokerEpoch", "-n", address(0), "-b", group)
	printed(t, text, "#Epoch: EpochEntry{epoch=7, startOffset=")
	text = mqadmin(t, s.dir, "getSyncStateSet", "-a", address(1), "-b", group)
	printed(t, text, "#SyncStateSetNums", "2")
	text = mqadmin(t, s.dir, "haStatus", "-n", address(0), "-b", s.brokers[1].Addr())
	printed(t, text, "#MasterAddr")
}

// trySend sends the next message once.
func (s *site) trySend(id int64) bool {
	ctx, cancel := context.WithTimeout(s.Context(), time.Second)
	defer cancel()
	r, err := s.Client.Send(ctx, s.brokers[id].Addr(), &codec.SendMessageHeader{ProducerGroup: []byte("p"), Topic: []byte("T"),
		DefaultTopic: []byte("TBW102"), DefaultTopicQueueNums: 1, BornTimestamp: time.Now().UnixMilli()},
		fmt.Appendf(nil, "message %d", s.sent))
	return err == nil && r.Code == codec.RespSuccess
}

// fastSend sends one message as soon as a broker takes it.
func (s *site) fastSend(id int64) {
	s.Helper()
	require.Eventually(s, func() bool { return s.trySend(id) }, killTimeout, 10*time.Millisecond, "a send")
	s.sent++
}
