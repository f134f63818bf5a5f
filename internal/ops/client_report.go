package ops

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"skylark/codec"
	"skylark/codec/body"
)

// ClientArgs name a client.
type ClientArgs struct {
	Group    string `json:"group" arg:"GROUP"`
	ClientID string `json:"clientId" arg:"CLIENT"`
	Threads  bool   `json:"threads" help:"also ask for a thread dump"`
}

// Lines is a text whose line breaks are shown.
type Lines string

// ClientReport is what a client says about itself. Its Version is that of the protocol, as the broker knows it.
type ClientReport struct {
	Client
	Library  string         `json:"library"`
	Started  time.Time      `json:"started,omitzero"`
	Note     string         `json:"note,omitempty"`
	Topics   []ClientTopic  `json:"topics"`
	Queues   []ClientQueue  `json:"queues"`
	Settings []ClientOption `json:"settings"`
	// ThreadsNote says why Threads is empty although it was asked for.
	ThreadsNote string `json:"threadsNote,omitempty"`
	Threads     Lines  `json:"threads,omitempty"`
}

// ClientTopic is a subscription, with the client's own figures if it keeps any.
type ClientTopic struct {
	Topic          string   `json:"topic"`
	Filter         string   `json:"filter"`
	PullRate       *float64 `json:"pullRate,omitempty" table:"optional"`
	PullMs         *float64 `json:"pullMs,omitempty" table:"optional"`
	ConsumeRate    *float64 `json:"consumeRate,omitempty" table:"optional"`
	ConsumeMs      *float64 `json:"consumeMs,omitempty" table:"optional"`
	FailRate       *float64 `json:"failRate,omitempty" table:"optional"`
	FailedLastHour *int64   `json:"failedLastHour,omitempty" table:"optional"`
}

// ClientQueue is a queue that a client reads. Held counts the messages that it has not finished.
type ClientQueue struct {
	Topic       string    `json:"topic"`
	Broker      string    `json:"broker"`
	Queue       int32     `json:"queue"`
	Offset      *int64    `json:"offset,omitempty"`
	Held        int32     `json:"held"`
	LastPull    time.Time `json:"lastPull,omitzero"`
	LastConsume time.Time `json:"lastConsume,omitzero"`
	Dropped     bool      `json:"dropped" table:"optional"`
}

// ClientOption is a setting of a client.
type ClientOption struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

// GetClient asks a client for its running information.
func (s *Session) GetClient(ctx context.Context, a *ClientArgs) (*ClientReport, error) {
	c, err := s.findClient(ctx, a)
	if err != nil {
		return nil, err
	}
	r := &ClientReport{Client: c, Topics: []ClientTopic{}, Queues: []ClientQueue{}, Settings: []ClientOption{}}
	if c.Kind == "producer" {
		r.Note = "Producers give no running information and no thread dump: the protocol has no request for that."
		return r, nil
	}
	var infos [2]*body.ConsumerRunningInfo
	var errs [2]error
	parallel(len(infos), func(i int) { // some clients answer only without a dump, and Java's proxy only with one
		if dump := i == 1; !dump || a.Threads {
			infos[i], errs[i] = s.RunningInfo(ctx, c.via,
				&codec.GetConsumerRunningInfoRequestHeader{ConsumerGroup: c.Group, ClientID: c.ClientID, JstackEnable: dump})
		}
	})
	if err = cmp.Or(errs[:]...); KindOf(err) == Denied {
		return nil, err
	} else if err != nil {
		s.warnf("client %s did not answer: %v", c.ClientID, err)
	}
	if errs[0] == nil {
		r.fill(infos[0])
	} else {
		r.Note = "The client gave no running information. It is frozen, or its library or proxy cannot give any."
	}
	switch {
	case !a.Threads:
	case errs[1] != nil:
		r.ThreadsNote = "The client gave no thread dump. It is frozen, or its library cannot make one."
	case !strings.ContainsAny(infos[1].Jstack, " \n"): // nothing, or an SDK's status code
		r.ThreadsNote = "This client library cannot make a thread dump."
	default:
		r.Threads = Lines(infos[1].Jstack)
	}
	return r, nil
}

func (s *Session) findClient(ctx context.Context, a *ClientArgs) (Client, error) {
	answers, err := Gather(ctx, s, s.Readers, func(b Broker) (body.ConsumerConnection, error) {
		return s.Connections(ctx, b, a.Group)
	})
	for _, r := range answers {
		for _, c := range r.Value.ConnectionSet {
			if c.ClientID == a.ClientID {
				return Client{"consumer", a.Group, memberOf(c, r.Broker)}, nil
			}
		}
	}
	for _, r := range answers {
		for _, c := range s.producersAt(ctx, r.Broker) {
			if c.Group == a.Group && c.ClientID == a.ClientID {
				return c, nil
			}
		}
	}
	return Client{}, cmp.Or(err, notFoundf("group %q has no connected client %q", a.Group, a.ClientID))
}

func (r *ClientReport) fill(info *body.ConsumerRunningInfo) {
	started, _ := strconv.ParseInt(info.Properties[body.RunningConsumerStartTimestamp], 10, 64)
	r.Library, r.Started = info.Properties[body.RunningClientVersion], fromMillis(started)
	if info.Properties["protocol"] == "gRPC" {
		r.Note = "gRPC clients report no queues and no rates. The protocol version is that of the proxy."
	}
	for _, settings := range []map[string]string{info.Properties, info.UserConsumerInfo} {
		for _, key := range slices.Sorted(maps.Keys(settings)) {
			r.Settings = append(r.Settings, ClientOption{key, hideSecret(key, settings[key])})
		}
	}
	for _, sub := range info.SubscriptionSet {
		if sub == nil {
			continue
		}
		t := ClientTopic{Topic: sub.Topic, Filter: cmp.Or(sub.SubString, body.SubscribeAll)}
		if st := info.StatusTable[sub.Topic]; st != nil {
			t.PullRate, t.PullMs, t.ConsumeRate, t.ConsumeMs = &st.PullTPS, &st.PullRT, &st.ConsumeOKTPS, &st.ConsumeRT
			t.FailRate, t.FailedLastHour = &st.ConsumeFailedTPS, &st.ConsumeFailedMsgs
		}
		r.Topics = append(r.Topics, t)
	}
	for q, p := range info.MQTable {
		if p != nil {
			r.Queues = append(r.Queues, ClientQueue{q.Topic, q.BrokerName, q.QueueID, &p.CommitOffset,
				p.CachedMsgCount + p.TransactionMsgCount, fromMillis(p.LastPullTimestamp),
				fromMillis(p.LastConsumeTimestamp), p.Dropped})
		}
	}
	for q, p := range info.MQPopTable {
		if p != nil {
			r.Queues = append(r.Queues, ClientQueue{Topic: q.Topic, Broker: q.BrokerName, Queue: q.QueueID, Held: p.WaitAckCount,
				LastPull: fromMillis(p.LastPopTimestamp), Dropped: p.Dropped})
		}
	}
	slices.SortFunc(r.Topics, func(a, b ClientTopic) int { return cmp.Compare(a.Topic, b.Topic) })
	slices.SortFunc(r.Queues, func(a, b ClientQueue) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Broker, b.Broker), cmp.Compare(a.Queue, b.Queue))
	})
}
