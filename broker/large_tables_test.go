package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
	"skylark/namesrv"
)

// largeTable takes several pages.
const largeTable = 2000

// fillTables creates topics t0…, groups g0…, and an offset for each pair of them.
func (b *testBroker) fillTables() {
	var topics []body.TopicConfig
	var groups []*body.SubscriptionGroupConfig
	for i := range largeTable {
		topics = append(topics, body.TopicConfig{TopicName: fmt.Sprint("t", i), ReadQueueNums: 1, WriteQueueNums: 1, Perm: 6,
			TopicFilterType: body.SingleTag})
		groups = append(groups, body.NewSubscriptionGroupConfig(fmt.Sprint("g", i)))
	}
	require.NoError(b.t, errors.Join(b.topics.Update(topics...), b.groups.Update(groups...)))
	for i := range largeTable {
		require.NoError(b.t, b.offsets.Commit(netip.AddrPort{}, groups[i].GroupName, topics[i].TopicName, 0, 0))
	}
	require.NoError(b.t, b.offsets.Persist())
}

func (b *testBroker) changeTables() {
	b.createTopic("new", 2, codec.PermRead|codec.PermWrite)
	b.mustSend("new", 1, "", "x")
	b.createGroup("G", func(g *body.SubscriptionGroupConfig) { g.RetryMaxTimes = 3 })
	b.commit("G", "new", 1, 1)
	b.removeTopic("t1")
	require.NoError(b.t, errors.Join(b.manage.DeleteGroup("g2", true), b.groups.SetForbidden("g3", "t3", true)))
}

func (b *testBroker) requireChangedTables() {
	b.t.Helper()
	require.NotNil(b.t, b.topics.Get("new"))
	require.Nil(b.t, b.topics.Get("t1"))
	require.Greater(b.t, b.topics.Len(), largeTable)
	require.EqualValues(b.t, 3, b.groups.Get("G").Config.RetryMaxTimes)
	require.Nil(b.t, b.groups.Get("g2"))
	require.True(b.t, b.groups.Forbidden("g3", "t3"))
	require.Equal(b.t, tablelog.Offsets{1: 1}, b.offsets.Offsets("G", "new"))
	require.Empty(b.t, append(b.offsets.GroupsOf("t1"), b.offsets.TopicsOf("g2")...))
	require.Equal(b.t, []string{"g4"}, b.offsets.GroupsOf("t4"))
}

func TestLargeTablesAreJournaled(t *testing.T) {
	const dir = "/data/config"
	b := start(t, setup{fs: vfs.NewMem()})
	b.fillTables()
	b.changeTables()
	require.Len(t, tablelog.Incomplete(b.s.fs, dir), 3)
	for _, name := range tablelog.Incomplete(b.s.fs, dir) {
		info, err := b.s.fs.Stat(path.Join(dir, name+tablelog.JournalSuffix))
		require.NoError(t, err)
		require.Less(t, info.Size(), int64(4096), name)
	}
	b = b.kill()
	b.requireChangedTables()

	crashed := b.s.fs.(*vfs.MemFS).KillClone()
	b.stop()
	require.NoError(t, tablelog.Complete(crashed, dir, b.Broker.log))
	for _, fsys := range []vfs.FS{crashed, b.s.fs} {
		require.Empty(t, tablelog.Incomplete(fsys, dir))
		start(t, setup{fs: fsys}).requireChangedTables()
	}
}

func TestSlaveFollowsLargeTables(t *testing.T) {
	m := startReplica(t, "")
	m.fillTables()
	s := startSlaveOf(t, m, "")
	s.eventually(func() bool { return len(s.offsets.GroupsOf("t1")) == 1 })
	s.groups.FindAll([]string{"local"}) // as a consumer does
	m.changeTables()
	m.awaitCopy(s)
	_ = s.cluster.CopyTables()
	s.requireChangedTables()
	require.Nil(t, s.groups.Get("local"))
	require.Equal(t, m.topics.DataVersion(), s.topics.DataVersion())
}

func TestCreationPastALimitIsRefused(t *testing.T) {
	b := start(t, setup{conf: "maxTopicNum=2\nmaxQueueNum=10\nmaxGroupNum=1"})
	update := func(name string, queues int32) error {
		return b.manage.UpdateTopic(body.TopicConfig{TopicName: name, ReadQueueNums: queues, WriteQueueNums: 1, Perm: 6}, "")
	}
	require.NoError(t, update("a", 8))
	require.ErrorContains(t, update("b", 3), "11 queues, and maxQueueNum is 10")
	require.NoError(t, update("b", 1))
	require.ErrorContains(t, update("b", 3), "maxQueueNum")
	require.ErrorContains(t, update("c", 1), "3 topics, and maxTopicNum is 2")
	require.Contains(t, b.send("c", 0, "", []byte("x")).Remark, "maxTopicNum")
	b.removeTopic("b")
	require.NoError(t, update("c", 2))
	require.NoError(t, update("%DLQ%g", 1), "consumers go on")
	require.NoError(t, update("a", 7), "a table over its limit can shrink")

	g := body.NewSubscriptionGroupConfig
	require.NoError(t, errors.Join(b.manage.UpdateGroups(g("g")), b.manage.UpdateGroups(g("g"))))
	require.ErrorContains(t, b.manage.UpdateGroups(g("h")), "maxGroupNum is 1")
	require.Contains(t, b.do(pullRequest("h", "a", 0, 0, 0)).Remark, "maxGroupNum is 1")
}

func TestLargeTableIsRegisteredInPages(t *testing.T) {
	set := config.NewNamesrvSet()
	set.Override("deleteTopicWithBrokerRegistration", "true")
	ns, err := namesrv.New(namesrv.Options{Config: set, FS: vfs.NewMem(), Log: slog.New(slog.DiscardHandler),
		Listen: []string{"127.0.0.1:0"}})
	require.NoError(t, err)
	require.NoError(t, ns.Start())
	t.Cleanup(func() { require.NoError(t, ns.Close(context.Background())) })
	b := start(t, setup{conf: "namesrvAddr=" + ns.Addr().String()})
	b.fillTables()
	b = b.restart()
	admin := b.dialTo(ns.Addr().String(), client.Options{})
	topics := func() []string {
		var list body.TopicList
		admin.mustCall(codec.ReqGetAllTopicListFromNameserver, nil, &list)
		return list.TopicList
	}
	b.eventually(func() bool { return len(topics()) == b.topics.Len() })

	b.registrar.Renew()
	admin.call(codec.ReqRegisterTopicInNamesrv, &codec.TopicRequestHeader{Topic: "t2"},
		[]byte(`{"queueDatas":[{"perm":4,"brokerName":"`+b.o.Config.Broker().BrokerName+`"}]}`))
	b.removeTopic("t1")
	b.registrar.Renew()
	require.NotContains(t, topics(), "t1")
	route, err := b.registrar.Route("t2")
	require.NoError(t, err)
	require.EqualValues(t, codec.PermRead, route.QueueDatas[0].Perm, "unchanged topics are not sent")

	admin.call(codec.ReqDeleteTopicInNamesrv, &codec.TopicRequestHeader{Topic: "t3"}, nil)
	require.NotContains(t, topics(), "t3")
	b.createTopic("meanwhile", 1, codec.PermRead)
	b.registrar.Renew()
	require.Contains(t, topics(), "t3", "a name server that lacks topics gets all")
}
