package brokertest

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/errorfs"
	"skylark/internal/vfs"
)

// Members asks for the client ids of a group, as clients do before they divide the queues.
func (p *Peer) Members(groupName string) []string {
	p.T.Helper()
	answer := p.Call(codec.ReqGetConsumerListByGroup,
		&codec.ConsumerGroupRequestHeader{ConsumerGroup: groupName}, nil)
	if answer.Code != codec.RespSuccess {
		require.Equal(p.T, codec.RespSystemError, answer.Code)
		require.Equal(p.T, "no consumer for this group, "+groupName, answer.Remark)
		return nil
	}
	var list body.GetConsumerListByGroupResponseBody
	require.NoError(p.T, body.Decode(answer.Body, &list))
	return list.ConsumerIDList
}

// Notices are the groups whose change a client was told of since it was last asked. It must be quiet when it
// is asked.
func (p *Peer) Notices() (out []string) {
	p.T.Helper()
	for {
		select {
		case req := <-p.Requests:
			require.Equal(p.T, codec.ReqNotifyConsumerIDsChanged, req.Code)
			require.True(p.T, req.IsOneway())
			out = append(out, req.Get("consumerGroup"))
		default:
			return out
		}
	}
}

func Virtual(t *testing.T, conf string) *Instance {
	return Start(t, Setup{FS: vfs.NewMem(), Virtual: true, Conf: "serverChannelMaxIdleTimeSeconds=1000000\n" +
		conf})
}

const Suppress = "duplicateSuppressionEnable=true\n"

func Uniq(id string) string { return "UNIQ_KEY\x01" + id }

// Disk is a file system whose flushes of the log can be held up, or fail.
type Disk struct {
	*errorfs.FS
	Mem   *vfs.MemFS
	hold  atomic.Pointer[chan struct{}] // closed to let go
	Fails atomic.Bool
}

func NewDisk(ops errorfs.Kind) *Disk {
	d := &Disk{Mem: vfs.NewMem()}
	hook := func(errorfs.Op) error {
		if c := d.hold.Load(); c != nil {
			<-*c
		}
		if d.Fails.Load() {
			return errors.New("the disk is broken")
		}
		return nil
	}
	d.FS = errorfs.Wrap(d.Mem, &errorfs.Rule{Ops: ops, Path: "*/commitlog/*", Hook: hook})
	return d
}

// Stall holds up what comes from now on until release, at the latest until the test ends.
func (d *Disk) Stall(t testing.TB) (release func()) {
	c := make(chan struct{})
	d.hold.Store(&c)
	release = sync.OnceFunc(func() { d.hold.Store(nil); close(c) })
	t.Cleanup(release)
	return release
}

// PullSQL pulls with a condition in the request.
func (p *Peer) PullSQL(condition string) *codec.Command {
	p.T.Helper()
	return p.Do(PullWith("g", "T", 0, 0, func(h *codec.PullMessageHeader) {
		h.Subscription, h.ExpressionType = []byte(condition), []byte("SQL92")
	}))
}

// PullGroup pulls by the subscription of the group's heartbeat.
func (p *Peer) PullGroup(groupName, topicName string, at codec.QueueOffset, version int64) *codec.Command {
	p.T.Helper()
	return p.Do(PullWith(groupName, topicName, 0, at, func(h *codec.PullMessageHeader) {
		h.SysFlag, h.SubVersion = 0, version
	}))
}

// AllOfGroup is what the heartbeat's subscription lets through, to the end of the queue.
func (b *Instance) AllOfGroup(groupName, topicName string, version int64) (out []string) {
	b.T.Helper()
	for at := codec.QueueOffset(0); ; {
		answer, h := b.Pulled(b.PullGroup(groupName, topicName, at, version))
		if answer.Code == codec.RespPullNotFound || answer.Code == codec.RespPullOffsetMoved {
			return out
		}
		require.Contains(b.T, []int{codec.RespSuccess, codec.RespPullRetryImmediately}, answer.Code, answer.Remark)
		out = append(out, Bodies(b.T, answer)...)
		at = h.NextBeginOffset
	}
}

func (p *Peer) CreateBatchTopic(name string, queues int32) {
	p.T.Helper()
	p.LimitTopic(name, queues, "+queue.type=BatchCQ")
}

// Lock asks for queues and gives those it got.
func (p *Peer) Lock(groupName, clientID string, queues ...body.MessageQueue) []body.MessageQueue {
	p.T.Helper()
	locks := &body.LockBatchRequestBody{ConsumerGroup: groupName, ClientID: clientID, MQSet: queues}
	answer := p.CallJSON(codec.ReqLockBatchMQ, nil, locks)
	Permitted(p.T, answer)
	var got body.LockBatchResponseBody
	require.NoError(p.T, body.Decode(answer.Body, &got))
	return got.LockOKMQSet
}

func (p *Peer) Unlock(groupName, clientID string, queues ...body.MessageQueue) {
	p.T.Helper()
	locks := &body.LockBatchRequestBody{ConsumerGroup: groupName, ClientID: clientID, MQSet: queues}
	require.Equal(p.T, codec.RespSuccess, p.CallJSON(codec.ReqUnlockBatchMQ, nil, locks).Code)
}

// CreateTopic makes a topic as tools do.
func (p *Peer) CreateTopic(name string, queues, perm int32) {
	p.T.Helper()
	Permitted(p.T, p.Do(TopicRequest(name, queues, perm, "")))
}

// TopicRequest is an UPDATE_AND_CREATE_TOPIC as tools send it.
func TopicRequest(name string, queues, perm int32, attributes string) *codec.Command {
	return Request(codec.ReqUpdateAndCreateTopic, &codec.CreateTopicRequestHeader{Topic: name,
		DefaultTopic: codec.AutoCreateTopicKey, ReadQueueNums: queues, WriteQueueNums: queues, Perm: perm,
		TopicFilterType: "SINGLE_TAG", Attributes: attributes}, nil)
}

func (p *Peer) RemoveTopic(name string) {
	p.T.Helper()
	p.MustCall(codec.ReqDeleteTopicInBroker, &codec.TopicRequestHeader{Topic: name}, nil)
}

// MaxSuspend is so long that nobody waits for its end: a test that overlooks an arrival fails.
const MaxSuspend = time.Hour

func LitePull(queueID int, at codec.QueueOffset) *codec.Command {
	return PullWith("g", "T", queueID, at, func(h *codec.PullMessageHeader) { h.SysFlag |= codec.PullFlagLitePull })
}

// PullOn follows the responses for a queue of T to its end.
func (p *Peer) PullOn(queueID int, at codec.QueueOffset) (got []string, end codec.QueueOffset) {
	for {
		answer, h := p.Pulled(p.Do(LitePull(queueID, at)))
		if answer.Code == codec.RespPullNotFound {
			return got, at
		}
		require.Contains(p.T, []int{codec.RespSuccess, codec.RespPullRetryImmediately, codec.RespPullOffsetMoved}, answer.Code)
		got, at = append(got, Bodies(p.T, answer)...), h.NextBeginOffset
	}
}

// SendBack returns a message to the broker; alter may be nil.
func (p *Peer) SendBack(groupName string, at codec.PhyOffset, level int32,
	alter func(h *codec.ConsumerSendMsgBackRequestHeader)) *codec.Command {
	p.T.Helper()
	h := codec.ConsumerSendMsgBackRequestHeader{Offset: at, Group: groupName, DelayLevel: level,
		OriginMsgID: "m", OriginTopic: "T"}
	if alter != nil {
		alter(&h)
	}
	return p.Call(codec.ReqConsumerSendMsgBack, &h, nil)
}

// CreateGroup makes a subscription group as tools do.
func (p *Peer) CreateGroup(name string, alter func(g *body.SubscriptionGroupConfig)) {
	p.T.Helper()
	g := body.SubscriptionGroupConfig{GroupName: name, ConsumeEnable: true, ConsumeBroadcastEnable: true,
		RetryQueueNums: 1, RetryMaxTimes: 16, WhichBrokerWhenConsumeSlowly: 1, NotifyConsumerIDsChangedEnable: true}
	if alter != nil {
		alter(&g)
	}
	Permitted(p.T, p.CallJSON(codec.ReqUpdateAndCreateSubscriptionGroup, nil, &g))
}

func Prop(t *testing.T, rec codec.Record, name string) string {
	t.Helper()
	v, ok := rec.Property(name)
	require.True(t, ok, "property %s is missing", name)
	return string(v)
}

// BatchEntry is one message of a batch as clients encode it.
func BatchEntry(t *testing.T, data, props string) []byte {
	t.Helper()
	b, err := codec.AppendBatchEntry(nil, codec.BatchEntry{Body: []byte(data), Properties: []byte(props)})
	require.NoError(t, err)
	return b
}

func BatchRequest(topicName string, props string, data []byte) *codec.Command {
	req := SendWith(topicName, data, func(h *codec.SendMessageHeader) {
		h.Batch, h.Properties = true, codec.Field{Value: []byte(props)}
	})
	req.Code = codec.ReqSendBatchMessage
	return req
}

// Property makes a property with a value of n bytes.
func Property(name string, n int) string { return name + "\x01" + strings.Repeat("v", n) }

// Tree lists all names below a directory, log files of the store apart.
func Tree(t *testing.T, fsys vfs.FS, dir string) (out []string) {
	t.Helper()
	names, err := fsys.List(dir)
	require.NoError(t, err)
	for _, name := range names {
		full := strings.TrimSuffix(dir, "/") + "/" + name
		out = append(out, full)
		if st, err := fsys.Stat(full); err == nil && st.IsDir() {
			out = append(out, Tree(t, fsys, full)...)
		}
	}
	return out
}

var AllFive = []string{"m0", "m1", "m2", "m3", "m4"}

func (p *Peer) BroadcastAs(t *testing.T, id string) *Peer {
	cd := Consumer(t, "g", 1, "T *")
	cd.MessageModel = body.Broadcasting
	p.Beat(id, cd)
	return p
}

func (p *Peer) ReadFrom(at codec.QueueOffset) []string {
	got, _ := p.PullOn(0, at)
	return got
}

func (p *Peer) AskEnd() {
	p.MustCall(codec.ReqGetMaxOffset, &codec.GetMaxOffsetRequestHeader{Topic: "T"}, nil)
}

// Refill replaces T by a topic with five messages, and kills the broker.
func (b *Instance) Refill() *Instance {
	b.RecreateTopic("T")
	b.SendN("T", 0, 5)
	return b.Kill()
}
