package ops

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/rate"
	"skylark/internal/shared/backend"
	"skylark/internal/shared/insight"
	"skylark/internal/shared/liveness"
)

// SendArgs describe a test message.
type SendArgs struct {
	TopicArgs
	Body       string            `json:"body" arg:"BODY"`
	Tag        string            `json:"tag" help:"the message's tag"`
	Keys       string            `json:"keys" short:"k" help:"its keys, separated by spaces"`
	Properties map[string]string `json:"properties" short:"p" help:"key=value"`
	Queue      *int32            `json:"queue" short:"q" help:"its queue (default any)"`
	Delay      string            `json:"delay" help:"deliver it after this time, such as 10m"`
	Create     bool              `json:"create" help:"create the topic if it does not exist"`
}

// Sent is where a message was stored.
type Sent struct {
	ID       string            `json:"id"`
	OffsetID string            `json:"offsetId"`
	Broker   string            `json:"broker"`
	Queue    int32             `json:"queue"`
	Offset   codec.QueueOffset `json:"offset"`
	Millis   float64           `json:"millis"` // from request to response
}

var messageIDs = codec.NewUniqueIDGenerator(netip.AddrFrom4([4]byte{127, 0, 0, 1}), os.Getpid(), rand.Uint32(), time.Now)

func (a *SendArgs) properties() (map[string]string, error) {
	props := map[string]string{codec.PropTags: a.Tag, codec.PropKeys: a.Keys}
	maps.Copy(props, a.Properties)
	if a.Delay != "" {
		d, err := time.ParseDuration(a.Delay)
		if err != nil || d <= 0 {
			return nil, Invalidf("delay %q is not a time such as 30s or 2h", a.Delay)
		}
		props[codec.PropTimerDelayMs] = strconv.FormatInt(d.Milliseconds(), 10)
	}
	for key, value := range props {
		if key == "" || strings.ContainsAny(key+value, "\x01\x02") {
			return nil, Invalidf("property %q has no name, or contains the byte 1 or 2", key)
		}
	}
	maps.DeleteFunc(props, func(_, value string) bool { return value == "" })
	return props, nil
}

// SendMessage sends one message.
func (s *Session) SendMessage(ctx context.Context, a *SendArgs) (*Plan, error) {
	props, err := a.properties()
	if err != nil {
		return nil, err
	}
	p := &Plan{}
	if _, err = s.TopicConfigs(ctx, s.Masters, a.Topic); a.Create && KindOf(err) == NotFound {
		p, err = s.CreateTopic(ctx, &TopicSpec{Name: a.Topic})
	}
	if err != nil {
		return nil, err
	}
	p.add("any master", s.textf("send %d bytes to %s", len(a.Body), a.Topic), func(ctx context.Context) (string, error) {
		b, id, err := s.writableQueue(ctx, a.Topic, a.Queue)
		if err == nil {
			p.Steps[len(p.Steps)-1].Server = b.String()
			p.Sent, err = s.send(ctx, b, codec.SendMessageHeader{Topic: []byte(a.Topic), QueueID: id}, props, []byte(a.Body))
		}
		return "", err
	}).needsEarlier = true
	return p, nil
}

// topicShare is a broker's part of a topic. Only that of a static topic has a mapping.
type topicShare = body.TopicConfigAndQueueMapping

// shareRequest asks for a topicShare.
func shareRequest(topic string) *codec.Command {
	h := &codec.TopicRequestHeader{TopicHeader: codec.TopicHeader{Logical: new(true)}, Topic: topic}
	return Request(codec.ReqGetTopicConfig, h)
}

// topicShares is TopicConfigs with the mappings.
func (s *Session) topicShares(ctx context.Context, pick Selector, topic string) ([]Answer[*topicShare], error) {
	shares, err := Gather(ctx, s, pick, func(b Broker) (*topicShare, error) {
		share, err := Decode[*topicShare](s.Call(ctx, b, shareRequest(topic)))
		if insight.IsUnsupported(err) {
			table, err := s.topicTable(ctx, b)
			if table[topic] == nil {
				return nil, err
			}
			return &topicShare{TopicConfig: *table[topic]}, err
		}
		if KindOf(err) == NotFound {
			return nil, nil
		}
		return share, err
	})
	if shares = present(shares); err == nil && len(shares) == 0 {
		err = s.unknownTopic(ctx, topic)
	}
	return shares, err
}

// logicalQueue picks a queue of a static topic, and its leader, which has the newest segment.
func logicalQueue(shares []Answer[*topicShare], topic string, wanted *int32) (Broker, int32, error) {
	heads, writable := map[int32]body.LogicQueueMappingItem{}, map[string]Broker{}
	for _, share := range shares {
		d := share.Value.MappingDetail
		if d == nil {
			continue
		}
		if share.Value.Perm&codec.PermWrite != 0 {
			writable[d.BrokerName] = share.Broker
		}
		for id, items := range d.HostedQueues {
			if n := len(items); n > 0 && items[n-1].Gen >= heads[id].Gen && (wanted == nil || *wanted == id) {
				heads[id] = items[n-1]
			}
		}
	}
	ids := slices.Collect(maps.Keys(heads))
	for _, i := range rand.Perm(len(ids)) {
		if b, ok := writable[heads[ids[i]].BrokerName]; ok {
			return b, ids[i], nil
		}
	}
	return Broker{}, 0, Invalidf("static topic %q is read-only, or the selected brokers lead no such queue", topic)
}

func (s *Session) writableQueue(ctx context.Context, topic string, wanted *int32) (Broker, int32, error) {
	configs, err := s.topicShares(ctx, s.Masters, topic)
	if err != nil {
		return Broker{}, 0, err
	}
	if slices.ContainsFunc(configs, func(a Answer[*topicShare]) bool { return a.Value.MappingDetail != nil }) {
		return logicalQueue(configs, topic, wanted)
	}
	for _, i := range rand.Perm(len(configs)) {
		c := configs[i].Value
		id := rand.Int32N(max(c.WriteQueueNums, 1))
		if setIf(&id, wanted); c.Perm&codec.PermWrite != 0 && id < c.WriteQueueNums {
			return configs[i].Broker, id, nil
		}
	}
	return Broker{}, 0, Invalidf("topic %q is read-only, or has no such queue", topic)
}

// send gives the message a new id. A send that is stored but not durable is an error.
func (s *Session) send(ctx context.Context, b Broker, h codec.SendMessageHeader, props map[string]string, data []byte,
) (*Sent, error) {
	props[codec.PropUniqKey], props[codec.PropWaitStoreMsgOK] = messageIDs.Next(), "true"
	h.Properties.Value = codec.EncodeProperties(props)
	began := time.Now()
	resp, err := s.Call(ctx, b, client.NewSend(&h, data))
	switch { // these answers have no remark
	case client.IsResponse(err, codec.RespSlaveNotAvailable):
		return nil, errorf("the master stored the message, but too few slaves are connected and in sync: %w", err)
	case client.IsResponse(err, codec.RespFlushSlaveTimeout):
		return nil, errorf("the master stored the message, but its slaves did not confirm it in time: %w", err)
	case client.IsResponse(err, codec.RespFlushDiskTimeout):
		return nil, errorf("the master stored the message, but its disk did not confirm it in time: %w", err)
	case err != nil:
		return nil, err
	}
	result, err := client.ParseSend(resp)
	if err != nil {
		return nil, err
	}
	return &Sent{props[codec.PropUniqKey], result.MsgIDs[0], b.Name, result.QueueID, result.QueueOffset,
		time.Since(began).Seconds() * 1000}, nil
}

// deliveryProperties describe how one copy of a message was routed.
var deliveryProperties = []string{codec.PropRetryTopic, codec.PropRealTopic, codec.PropRealQueueID, codec.PropDelayTimeLevel,
	codec.PropTransactionPrepared, codec.PropReconsumeTime, codec.PropMaxReconsumeTimes, codec.PropPopCK,
	codec.PropFirstPopTime, codec.PropDLQOriginTopic, codec.PropDLQOriginMessageID, codec.PropInnerMultiQueueOffset,
	codec.PropCRC32, codec.PropTimerDelaySec, codec.PropTimerDeliverMs, codec.PropTimerDelayMs, codec.PropTimerOutMs,
	codec.PropTimerEnqueueMs, codec.PropTimerDequeueMs, codec.PropTimerRollTimes, codec.PropTimerDelayLevel,
	codec.PropTimerDelUniqKey, codec.PropTransactionID, codec.PropTransactionCheckTimes, codec.PropTransPreparedQueueOffset}

// Republish sends a message that was read whole to a topic again, as a new message.
func (s *Session) Republish(ctx context.Context, m *Message, topic string) (_ *Sent, err error) {
	to := Queue{Topic: topic}
	if key := cmp.Or(m.Properties[codec.PropLiteTopic], m.Properties[codec.PropShardingKey]); key != "" {
		to.At, to.ID, err = s.unselected().queueOfKey(ctx, topic, []byte(key))
	} else {
		to.At, to.ID, err = s.writableQueue(ctx, topic, nil)
	}
	if err != nil {
		return nil, err
	}
	return s.sendCopy(ctx, m, to)
}

// queueOfKey returns the queue that a proxy gives a message group or a lite topic. In another, the key would lose its order.
func (s *Session) queueOfKey(ctx context.Context, topic string, key []byte) (Broker, int32, error) {
	configs, err := s.topicShares(ctx, s.Masters, topic)
	if err != nil {
		return Broker{}, 0, err
	}
	shares, masters := s.rememberedShares(ctx, topic), map[string]Broker{}
	for _, c := range configs {
		if d := c.Value.MappingDetail; d != nil {
			return logicalQueue(configs, topic, new(backend.QueueOfKey(key, d.TotalQueues)))
		}
		if masters[c.Broker.Name] = c.Broker; shares[c.Broker.Name].Current { // unlike the topic, it shows brokerPermission
			continue
		}
		share := liveness.Share{Drained: shares[c.Broker.Name].Drained}
		if c.Value.Perm&codec.PermWrite != 0 {
			share.Queues = c.Value.WriteQueueNums
		}
		shares[c.Broker.Name] = share
	}
	maps.DeleteFunc(shares, func(_ string, share liveness.Share) bool { return share.Drained })
	var total int32
	for _, share := range shares {
		total += share.Queues
	}
	id := backend.QueueOfKey(key, total)
	for _, name := range sortedKeys(shares) {
		if b, ok := masters[name]; id >= shares[name].Queues {
			id -= shares[name].Queues
		} else if ok {
			return b, id, nil
		} else {
			return Broker{}, 0, errorf("the queue of its key is on %s, which is down", name)
		}
	}
	return Broker{}, 0, Invalidf("topic %q is read-only, or has no such queue", topic)
}

// rateWait is how long one message waits for a rate limit, which producers may use up.
const rateWait = 5 * time.Minute

// sendCopy waits for a rate limit. It finishes a send that is under way, so that an interruption leaves no doubt about it.
func (s *Session) sendCopy(ctx context.Context, m *Message, to Queue) (*Sent, error) {
	props := map[string]string{}
	maps.Copy(props, m.Properties)
	for _, name := range deliveryProperties {
		delete(props, name)
	}
	h := codec.SendMessageHeader{Topic: []byte(to.Topic), QueueID: to.ID, Flag: m.Record.Flag,
		SysFlag: m.Record.SysFlag & compressionFlags}
	ctx, cancel := context.WithTimeout(ctx, rateWait)
	defer cancel()
	for {
		sent, err := s.send(context.WithoutCancel(ctx), to.At, h, props, m.Record.Body)
		if !isOverRate(err) || !Wait(ctx, busyWait) {
			return sent, err
		}
	}
}

// isOverRate reports a refusal that time cures, unlike that of a limit on connections. The message was not stored.
func isOverRate(err error) bool {
	resp, ok := errors.AsType[*client.ResponseError](err)
	return ok && strings.HasPrefix(resp.Remark, rate.Remark) &&
		(strings.Contains(resp.Remark, rate.SendRate) || strings.Contains(resp.Remark, rate.SendBytes))
}
