package storage_test

import (
	"context"
	"errors"
	"log/slog"
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
	"skylark/namesrv"
)

func changeTables(b *Instance) {
	b.CreateTopic("new", 2, codec.PermRead|codec.PermWrite)
	b.MustSend("new", 1, "", "x")
	b.CreateGroup("G", func(g *body.SubscriptionGroupConfig) { g.RetryMaxTimes = 3 })
	b.Commit("G", "new", 1, 1)
	b.RemoveTopic("t1")
	require.NoError(b.T, errors.Join(b.Manage.DeleteGroup("g2", true), b.Groups.SetForbidden("g3", "t3", true)))
}

func requireChangedTables(b *Instance) {
	b.T.Helper()
	require.NotNil(b.T, b.Topics.Get("new"))
	require.Nil(b.T, b.Topics.Get("t1"))
	require.Greater(b.T, b.Topics.Len(), LargeTable)
	require.EqualValues(b.T, 3, b.Groups.Get("G").Config.RetryMaxTimes)
	require.Nil(b.T, b.Groups.Get("g2"))
	require.True(b.T, b.Groups.Forbidden("g3", "t3"))
	require.Equal(b.T, tablelog.Offsets{1: 1}, b.Offsets.Offsets("G", "new"))
	require.Empty(b.T, append(b.Offsets.GroupsOf("t1"), b.Offsets.TopicsOf("g2")...))
	require.Equal(b.T, []string{"g4"}, b.Offsets.GroupsOf("t4"))
}

func TestLargeTablesAreJournaled(t *testing.T) {
	const dir = "/data/config"
	b := Start(t, Setup{FS: vfs.NewMem()})
	b.FillTables()
	changeTables(b)
	require.Len(t, tablelog.Incomplete(b.Setup.FS, dir), 3)
	for _, name := range tablelog.Incomplete(b.Setup.FS, dir) {
		info, err := b.Setup.FS.Stat(path.Join(dir, name+tablelog.JournalSuffix))
		require.NoError(t, err)
		require.Less(t, info.Size(), int64(4096), name)
	}
	b = b.Kill()
	requireChangedTables(b)

	crashed := b.Setup.FS.(*vfs.MemFS).KillClone()
	b.Stop()
	require.NoError(t, tablelog.Complete(crashed, dir, b.Broker.Log))
	for _, fsys := range []vfs.FS{crashed, b.Setup.FS} {
		require.Empty(t, tablelog.Incomplete(fsys, dir))
		requireChangedTables(Start(t, Setup{FS: fsys}))
	}
}

func TestSlaveFollowsLargeTables(t *testing.T) {
	m := StartReplica(t, "")
	m.FillTables()
	s := StartSlaveOf(t, m, "")
	s.Eventually(func() bool { return len(s.Offsets.GroupsOf("t1")) == 1 })
	s.Groups.FindAll([]string{"local"}) // as a consumer does
	changeTables(m)
	m.AwaitCopy(s)
	_ = s.Cluster.CopyTables()
	requireChangedTables(s)
	require.Nil(t, s.Groups.Get("local"))
	require.Equal(t, m.Topics.DataVersion(), s.Topics.DataVersion())
}

func TestCreationPastALimitIsRefused(t *testing.T) {
	b := Start(t, Setup{Conf: "maxTopicNum=2\nmaxQueueNum=10\nmaxGroupNum=1"})
	update := func(name string, queues int32) error {
		return b.Manage.UpdateTopic(body.TopicConfig{TopicName: name, ReadQueueNums: queues, WriteQueueNums: 1, Perm: 6}, "")
	}
	require.NoError(t, update("a", 8))
	require.ErrorContains(t, update("b", 3), "11 queues, and maxQueueNum is 10")
	require.NoError(t, update("b", 1))
	require.ErrorContains(t, update("b", 3), "maxQueueNum")
	require.ErrorContains(t, update("c", 1), "3 topics, and maxTopicNum is 2")
	require.Contains(t, b.Send("c", 0, "", []byte("x")).Remark, "maxTopicNum")
	b.RemoveTopic("b")
	require.NoError(t, update("c", 2))
	require.NoError(t, update("%DLQ%g", 1), "consumers go on")
	require.NoError(t, update("a", 7), "a table over its limit can shrink")

	g := body.NewSubscriptionGroupConfig
	require.NoError(t, errors.Join(b.Manage.UpdateGroups(g("g")), b.Manage.UpdateGroups(g("g"))))
	require.ErrorContains(t, b.Manage.UpdateGroups(g("h")), "maxGroupNum is 1")
	require.Contains(t, b.Do(PullRequest("h", "a", 0, 0, 0)).Remark, "maxGroupNum is 1")
}

func TestLargeTableIsRegisteredInPages(t *testing.T) {
	set := config.NewNamesrvSet()
	set.Override("deleteTopicWithBrokerRegistration", "true")
	ns, err := namesrv.New(namesrv.Options{Config: set, FS: vfs.NewMem(), Log: slog.New(slog.DiscardHandler),
		Listen: []string{"127.0.0.1:0"}})
	require.NoError(t, err)
	require.NoError(t, ns.Start())
	t.Cleanup(func() { require.NoError(t, ns.Close(context.Background())) })
	b := Start(t, Setup{Conf: "namesrvAddr=" + ns.Addr().String()})
	b.FillTables()
	b = b.Restart()
	admin := b.DialTo(ns.Addr().String(), client.Options{})
	topics := func() []string {
		var list body.TopicList
		admin.MustCall(codec.ReqGetAllTopicListFromNameserver, nil, &list)
		return list.TopicList
	}
	b.Eventually(func() bool { return len(topics()) == b.Topics.Len() })

	b.Registrar.Renew()
	admin.Call(codec.ReqRegisterTopicInNamesrv, &codec.TopicRequestHeader{Topic: "t2"},
		[]byte(`{"queueDatas":[{"perm":4,"brokerName":"`+b.Options.Config.Broker().BrokerName+`"}]}`))
	b.RemoveTopic("t1")
	b.Registrar.Renew()
	require.NotContains(t, topics(), "t1")
	route, err := b.Registrar.Route("t2")
	require.NoError(t, err)
	require.EqualValues(t, codec.PermRead, route.QueueDatas[0].Perm, "unchanged topics are not sent")

	admin.Call(codec.ReqDeleteTopicInNamesrv, &codec.TopicRequestHeader{Topic: "t3"}, nil)
	require.NotContains(t, topics(), "t3")
	b.CreateTopic("meanwhile", 1, codec.PermRead)
	b.Registrar.Renew()
	require.Contains(t, topics(), "t3", "a name server that lacks topics gets all")
}
