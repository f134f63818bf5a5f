package namesrv

import (
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/clock"
	"skylark/internal/shared/liveness"
	"skylark/internal/vfs"
)

// restart replaces the tables by what a name server would have saved.
func (s *script) restart(t *testing.T) {
	text, err := json.Marshal(s.m.snapshot())
	require.NoError(t, err)
	s.m = NewRouteInfoManager(s.m.settings)
	require.NoError(t, s.m.restore(text))
}

func TestOnlyDeliberateChangesAlterAShare(t *testing.T) {
	type share = liveness.Share
	var s *script
	var version int64
	master := identity("C", "a", "m", 0)
	register := func(changes ...func(*Registration)) {
		version++
		r := &Registration{BrokerIdentity: master, Conn: 1, ActingMaster: new(true),
			DataVersion: body.DataVersion{Counter: version},
			Topics:      map[string]*body.TopicConfig{"T": {Perm: 6, WriteQueueNums: 4}, "U": {}, "V": {}}}
		for _, change := range changes {
			change(r)
		}
		res, _, _ := s.m.Register(r, s.now)
		require.Equal(t, RegisterOK, res.Status)
	}
	slave := func(r *Registration) { r.Addr, r.ID, r.Conn = "s", 1, 2 }
	fewer := func(r *Registration) { r.Topics["T"].WriteQueueNums = 2 }
	readOnly := func(r *Registration) { r.Topics["T"].Perm = codec.PermRead }
	without := func(r *Registration) { delete(r.Topics, "T") }
	page := func(r *Registration) { r.Partial = true }
	crash := func() { s.m.ConnectionClosed(1) }
	deleting := func() { s.settings.DeleteTopicWithBrokerRegistration = true }
	away := func(d time.Duration) { crash(); s.m.Expire(s.now); s.now = s.now.Add(d); s.m.Expire(s.now) }
	kept, gone := share{Queues: 4}, share{Current: true}
	for name, c := range map[string]struct {
		event func()
		want  share
	}{
		"a crash":              {crash, kept},
		"a clean stop":         {func() { s.m.Unregister(master) }, kept},
		"silence":              {func() { s.m.Expire(s.now.Add(time.Hour)) }, kept},
		"an acting master":     {func() { register(slave); crash() }, kept},
		"a slave that lags":    {func() { crash(); register(slave, fewer) }, kept},
		"an empty slave":       {func() { deleting(); register(slave); crash(); register(slave, without) }, kept},
		"the first page":       {func() { crash(); register(page, without); s.m.countTopics(master, 3) }, kept},
		"the last page":        {func() { crash(); register(page, without); s.m.countTopics(master, 2) }, gone},
		"back without it":      {func() { s.restart(t); register(without) }, gone},
		"deleted on a broker":  {func() { deleting(); register(without) }, gone},
		"deleted while away":   {func() { crash(); s.m.DeleteTopic("T", "C") }, share{}},
		"deleted elsewhere":    {func() { crash(); s.m.DeleteTopic("T", "D") }, kept},
		"fewer queues":         {func() { register(fewer) }, share{Queues: 2, Current: true}},
		"retired":              {func() { register(readOnly); crash() }, share{}},
		"made writable":        {func() { register(readOnly); s.m.AddWritePerm("a"); crash() }, kept},
		"drained":              {func() { s.m.WipeWritePerm("a"); crash() }, share{Queues: 4, Drained: true}},
		"given up":             {func() { crash(); s.m.WipeWritePerm("a") }, share{}},
		"given up, but back":   {func() { crash(); s.m.WipeWritePerm("a"); register() }, share{Queues: 4, Current: true}},
		"away for long, twice": {func() { away(maxAbsence - 1); register(); away(maxAbsence - 1) }, kept},
		"away for too long":    {func() { away(maxAbsence) }, share{}},
	} {
		s = newScript()
		register()
		c.event()
		assert.Equal(t, c.want, s.m.shares("T")["a"], name)
		s.restart(t)
		c.want.Current = false
		assert.Equal(t, c.want, s.m.shares("T")["a"], "%s, after a restart", name)
	}
}

func (r *rig) shareOfT() liveness.Share {
	var all map[string]liveness.Share
	req := routeRequest("T")
	req.SetBool(liveness.Shares, true)
	require.NoError(r.t, json.Unmarshal([]byte(ok(r.t, r.dial(), req).Get(liveness.Shares)), &all))
	return all["broker-a"]
}

// registerT also lets so much virtual time pass that a save is due.
func (r *rig) registerT() {
	req := brokerSays{addr: "10.0.0.2:10911", topics: []string{"T"}}.register()
	req.SetInt(liveness.StartMillis, 5)
	ok(r.t, r.dial(), req)
	time.Sleep(saveRetry + time.Second)
}

func TestQueuesAndDrainsOutlastAPowerCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil, "")
		powerCut := func() { r = newRig(t, r.fs.(*vfs.MemFS).CrashClone(1), "") }
		r.registerT()
		powerCut()
		require.Equal(t, liveness.Share{Queues: 16}, r.shareOfT())
		require.Nil(t, routeOf(t, r.dial(), "T"), "clients see only registered brokers")
		r.registerT()
		for _, code := range []int{codec.ReqWipeWritePermOfBroker, codec.ReqAddWritePermOfBroker} {
			ok(t, r.dial(), request(code, &codec.BrokerNameRequestHeader{BrokerName: "broker-a"}))
			powerCut()
			r.registerT()
			writable := routeOf(t, r.dial(), "T").QueueDatas[0].Perm&codec.PermWrite != 0
			require.Equal(t, code == codec.ReqAddWritePermOfBroker, writable)
		}
	})
}

func TestDamagedFileOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		require.NoError(t, saveFile(disk, "/ns/brokers-9876.json", []byte("{")))
		disk.SetLimit(1)
		r := newRig(t, disk, "")
		r.registerT()
		require.Equal(t, liveness.Share{Queues: 16, Current: true}, r.shareOfT())
		require.Contains(t, r.log.String(), "are forgotten")
		require.Equal(t, 1, strings.Count(r.log.String(), "in a writable directory"))
		disk.SetLimit(1 << 20)
		time.Sleep(saveRetry)
		require.Equal(t, liveness.Share{Queues: 16}, newRig(t, disk.CrashClone(1), "").shareOfT())
	})
}

func TestNameServersShareNoFileInTheHomeDirectory(t *testing.T) {
	o := &Options{Config: config.NewNamesrvSet(), Clock: clock.System}
	require.Empty(t, newBrokerFile(o, nil, "127.0.0.1:0").path)
	require.NotEqual(t, newBrokerFile(o, nil, ":9876").path, newBrokerFile(o, nil, ":9877").path)
}

func FuzzSavedBrokers(f *testing.F) {
	f.Add(`{"placements":{"a":{"cluster":"C","queues":{"T":1}}},"drains":{"a":{"master":"m","members":{"m":{}}}}}`)
	f.Add(`{"placements":{"a":{"cluster":"C"},"b":null},"drains":{"a":{},"b":null}}`)
	f.Fuzz(func(t *testing.T, text string) {
		s := newScript()
		_ = s.m.restore([]byte(text)) // it must serve either way
		for _, id := range []BrokerIdentity{identity("C", "a", "s", 1), identity("C", "a", "m", 0)} {
			s.m.Register(&Registration{BrokerIdentity: id, Conn: 1,
				Topics: map[string]*body.TopicConfig{"T": {Perm: 6, WriteQueueNums: 4}, "U": {}}}, s.now)
		}
		s.restart(t)
		require.Equal(t, liveness.Share{Queues: 4}, s.m.shares("T")["a"])
	})
}

func TestReadOnlyTopicsAreRememberedUnlessTheBrokerIsRetired(t *testing.T) {
	for name, c := range map[string]struct {
		staying bool
		permOfU int32
		want    []string
	}{
		"one topic is read-only": {false, 6, []string{"T", "U"}},
		"all are, and it stays":  {true, 4, []string{"T", "U"}},
		"all are":                {false, 4, nil},
	} {
		s := newScript()
		for version, perms := range [][2]int32{{6, 6}, {4, c.permOfU}} {
			s.m.Register(&Registration{BrokerIdentity: identity("C", "a", "m", 0), Conn: 1, staying: c.staying,
				DataVersion: body.DataVersion{Counter: int64(version)}, Topics: map[string]*body.TopicConfig{
					"T": {Perm: perms[0], WriteQueueNums: 4}, "U": {Perm: perms[1], WriteQueueNums: 4}}}, s.now)
		}
		s.restart(t)
		assert.ElementsMatch(t, c.want, s.m.placedOn("a"), name)
		assert.Zero(t, s.m.shares("T")["a"], name)
	}
}

func TestBrokerThatIsDownKeepsADeletedTopicUntilItReturns(t *testing.T) {
	s := newScript()
	register := func(topics map[string]*body.TopicConfig) {
		s.m.Register(&Registration{BrokerIdentity: identity("C", "a", "m", 0), Conn: 1, Topics: topics}, s.now)
	}
	c := &body.TopicConfig{Perm: 6, WriteQueueNums: 4}
	register(map[string]*body.TopicConfig{"T": c, "U": c, "V": c, "W": c})
	s.m.DeleteTopic("W", "")
	s.m.ConnectionClosed(1)
	s.m.DeleteTopic("T", "")
	s.m.DeleteTopic("Other", "")
	require.ElementsMatch(t, []string{"T", "U", "V"}, s.m.placedOn("a"))
	register(map[string]*body.TopicConfig{"U": c, "V": c})
	require.ElementsMatch(t, []string{"U", "V"}, s.m.placedOn("a"))
}

func TestDeletedTopicIsForgottenWhenTheMasterOfAListedSlaveReturns(t *testing.T) {
	s, c := newScript(), &body.TopicConfig{Perm: 6, WriteQueueNums: 4}
	s.m.Register(&Registration{BrokerIdentity: identity("C", "a", "m", 0), Conn: 1,
		Topics: map[string]*body.TopicConfig{"T": c, "U": c, "V": c}}, s.now)
	s.m.Register(&Registration{BrokerIdentity: identity("C", "a", "s", 1), Conn: 2,
		Topics: map[string]*body.TopicConfig{"U": c, "V": c}}, s.now)
	s.m.ConnectionClosed(1)
	s.m.DeleteTopic("T", "")
	require.ElementsMatch(t, []string{"T", "U", "V"}, s.m.placedOn("a"))
	s.m.Register(&Registration{BrokerIdentity: identity("C", "a", "m", 0), Conn: 3,
		Topics: map[string]*body.TopicConfig{"U": c, "V": c}}, s.now)
	require.ElementsMatch(t, []string{"U", "V"}, s.m.placedOn("a"))
}
