package operations_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/vfs"
)

func denyStart(u *Peer, group string) {
	Forbidden(u.T, u.Call(codec.ReqQueryConsumerOffset,
		&codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: group, Topic: "T"}, nil))
}

// grant lets a user consume anything.
func grant(b *Instance, user string) {
	policy := &body.ACLPolicy{}
	for _, resource := range []string{"Group:*", "Topic:*"} {
		policy.Entries = append(policy.Entries, &body.ACLEntry{Resource: resource, Actions: []string{"Sub"}, Decision: "Allow"})
	}
	Permitted(b.T, b.CallJSON(codec.ReqAuthCreateACL, nil,
		&body.ACLInfo{Subject: "User:" + user, Policies: []*body.ACLPolicy{policy}}))
}

// relayDenial tells a broker, as a proxy does, that it has just denied a user.
func relayDenial(b *Instance, user, group string) {
	data, err := body.Encode(&body.CheckClientRequestBody{Group: group, SubscriptionData: &body.SubscriptionData{Topic: "T"}})
	require.NoError(b.T, err)
	req := Request(codec.ReqCheckClientConfig, struct{}{}, data)
	req.Set("skylarkDeniedFor", "1")
	req.Set("skylarkForUser", user)
	req.Set("skylarkForAddress", "10.1.2.3")
	Permitted(b.T, b.Do(req))
}

// eachNewMaster gives f.b the topic T with old messages. replace restarts f.b, or has another replica take its place.
func eachNewMaster(t *testing.T, test func(f *fleet, replace func())) {
	for name, again := range map[string]func(*Instance) *Instance{"restart": (*Instance).Restart, "kill": (*Instance).Kill} {
		t.Run(name, func(t *testing.T) {
			withOldTopic(t, func(f *fleet) {
				test(f, func() { Elapse(2 * time.Second); f.b = again(f.b); Elapse(time.Minute) })
			})
		})
	}
	t.Run("failover", func(t *testing.T) {
		withOldQuorum(t, func(f *fleet, m *staticModel) {
			test(f, func() { Elapse(2 * time.Second); m.failOver(0, func() {}); f.b = m.c.A; Elapse(time.Minute) })
		})
	})
}

// withOldQuorum has the master of a quorum in f.b, with two old messages in each queue of T.
func withOldQuorum(t *testing.T, test func(*fleet, *staticModel)) {
	oneQuorum(t, func(m *staticModel) {
		m.c.A.CreateTopic("T", 2, 6)
		for i := range 4 {
			m.c.A.MustSend("T", i%2, "", "old")
		}
		Elapse(time.Minute)
		test(&fleet{T: m.T, b: m.c.A}, m)
	})
}

func TestDeniedGroupMissesNothingAtANewMaster(t *testing.T) {
	eachNewMaster(t, func(f *fleet, replace func()) {
		denyStart(f.b.AddUser("u"), "new")
		denyStart(f.b.As("u"), "deleted")
		denyStart(f.b.AddUser("stranger"), "other")
		f.b.SendN("T", 0, 3)
		Elapse(2 * time.Second)
		f.b.MustCall(codec.ReqDeleteSubscriptionGroup,
			&codec.DeleteSubscriptionGroupRequestHeader{GroupName: "deleted", CleanOffset: true}, nil)
		replace()
		denyStart(f.b.As("u"), "new")
		replace()
		grant(f.b, "u")
		require.Equal(f, []string{"m0", "m1", "m2"}, beginPulling(f, "new", 0, true))
		require.Empty(f, beginPulling(f, "other", 0, true), "a user without the rights moves no start")
		require.Empty(f, beginPulling(f, "deleted", 0, true))
	})
}

func TestDenialAtAProxyCountsAtANewMasterOnlyForAUserWithTheRights(t *testing.T) {
	eachNewMaster(t, func(f *fleet, replace func()) {
		f.b.AddUser("stranger")
		f.b.AddUser("elsewhere", "Group:* Sub 10.9.9.9", "Topic:T Sub")
		f.b.AddUser("u", "Group:* Sub 10.1.2.3", "Topic:T Sub")
		for _, user := range []string{"stranger", "elsewhere", "u"} {
			relayDenial(f.b, user, "of-"+user)
		}
		f.b.SendN("T", 0, 3)
		replace()
		require.Equal(f, []string{"m0", "m1", "m2"}, beginPulling(f, "of-u", 0, true))
		require.Empty(f, beginPulling(f, "of-stranger", 0, true))
		require.Empty(f, beginPulling(f, "of-elsewhere", 0, true))
	})
}

func TestDenialAtASlaveOutlastsTwoFailovers(t *testing.T) {
	withOldQuorum(t, func(f *fleet, m *staticModel) {
		f.b.AddUser("u")
		Elapse(5 * time.Second)
		for _, slave := range m.replicas[0][1:] {
			denyStart(slave.As("u"), "new")
		}
		f.b.SendN("T", 0, 3)
		m.failOver(0, func() {})
		for i, b := range m.replicas[0] {
			if b != m.c.A { // so that no successor remembers it
				b.HangUpAndStop()
				m.replicas[0][i] = Start(f.T, b.Setup)
				m.guided.InSync(m.c.A, 3)
			}
		}
		Elapse(time.Minute)
		m.failOver(0, func() {})
		f.b = m.c.A
		Elapse(time.Minute)
		grant(f.b, "u")
		require.Equal(f, []string{"m0", "m1", "m2"}, beginPulling(f, "new", 0, true))
	})
}

// Each change rewrites the table's file, which many denials make large.
func TestManyDenialsAreStoredRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Start(t, Setup{Virtual: true, FS: vfs.NewMem(), Conf: ACLConf})
		b.CreateTopic("T", 1, 6)
		b.AddUser("noisy")
		noisy := b.As("noisy")
		denyStart(noisy, "first")
		synctest.Wait() // the burst falls into the pause after it
		for i := range 1999 {
			denyStart(noisy, fmt.Sprint("burst-", i))
		}
		Elapse(2 * time.Second)
		before := len(b.Stale.Snapshot())
		entries, writes := before, 0
		for i := range 60 {
			denyStart(noisy, fmt.Sprint("trickle-", i))
			Elapse(time.Second)
			if now := len(b.Stale.Snapshot()); now != entries {
				entries, writes = now, writes+1
			}
		}
		require.Equal(t, 1, writes, "2,000 denials make a pause of 31 s")
		Elapse(time.Minute)
		require.Len(t, b.Stale.Snapshot(), before+60)
	})
}

func TestStoredDenialsAreBoundedAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{T: t, b: Start(t, Setup{Virtual: true, FS: vfs.NewMem(), Conf: ACLConf})}
		f.b.CreateTopic("T", 1, 6)
		f.b.AddUser("noisy")
		f.b.AddUser("u")
		entries := len(f.b.Stale.Snapshot())
		for run := range 2 {
			noisy := f.b.As("noisy")
			for i := range 4200 {
				denyStart(noisy, fmt.Sprint("random", run, "-", i))
			}
			f.b = f.b.Restart()
		}
		require.Equal(t, entries+4096, len(f.b.Stale.Snapshot()))
		denyStart(f.b.As("u"), "new")
		f.b.SendN("T", 0, 3)
		Elapse(2 * time.Second)
		f.b.Stale.Changes()
		denyStart(f.b.As("u"), "new")
		Elapse(2 * time.Second)
		require.Empty(t, f.b.Stale.Changes(), "a repeated denial writes nothing")
		for range 2 {
			f.b.HangUpAndStop()
			Elapse(50 * time.Minute)
			f.b = Start(t, f.b.Setup)
			denyStart(f.b.As("u"), "new")
		}
		Elapse(2 * time.Second)
		require.Equal(t, entries+1, len(f.b.Stale.Snapshot()))
		grant(f.b, "u")
		grant(f.b, "noisy")
		require.Empty(t, beginPulling(f, "random0-0", 0, true))
		require.Equal(t, []string{"m0", "m1", "m2"}, beginPulling(f, "new", 0, true))
	})
}
