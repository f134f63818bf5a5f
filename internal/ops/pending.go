package ops

import (
	"cmp"
	"context"
	"slices"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// PendingArgs select timers or transactions.
type PendingArgs struct {
	Topic string `json:"topic" short:"t" help:"only this topic"`
	Limit int    `json:"limit" default:"100" help:"maximum number of entries to show"`
}

// Held names a message that has not reached its topic.
type Held struct {
	Topic    string `json:"topic"`
	Broker   string `json:"broker"`
	ID       string `json:"id"`
	OffsetID string `json:"offsetId" table:"-"`
}

// Timer is a delayed message.
type Timer struct {
	Due time.Time `json:"due"`
	Held
}

// Transaction is a half message that is neither committed nor rolled back.
type Transaction struct {
	Began time.Time `json:"began"`
	Held
	Group   string `json:"group"`
	Checks  int    `json:"checks"`
	GivenUp bool   `json:"givenUp"`
	Reason  string `json:"reason"`
}

// listPending returns the earliest entries of all brokers.
func listPending[T any](ctx context.Context, s *Session, kind string, a *PendingArgs, row func(Held, insight.Pending) T,
) (*Page[T], error) {
	err := checkLimit(a.Limit)
	if err == nil && a.Topic != "" {
		_, err = s.Queues(ctx, a.Topic, nil)
	}
	if err != nil {
		return nil, err
	}
	req := Request(codec.ReqListPending, &insight.PendingHeader{Kind: kind, Topic: a.Topic, Limit: int32(a.Limit)})
	answers, err := Gather(ctx, s, s.Readers, func(b Broker) ([]insight.Pending, error) {
		resp, err := s.Call(ctx, b, req)
		if err == nil && resp.Lookup(insight.SearchCut) != nil {
			s.warnf("%v stopped its search, because too many other messages wait there; the list may be incomplete", b)
		}
		list, err := decodeInsight[[]insight.Pending](resp, err)
		if insight.IsUnsupported(err) {
			s.warnf("%v cannot list its %s%s", b, kind, s.javaCount(ctx, b, kind, a.Topic))
			return nil, nil
		}
		return list, err
	})
	var all []Answer[insight.Pending]
	for _, r := range answers {
		for _, p := range r.Value {
			all = append(all, Answer[insight.Pending]{r.Broker, p})
		}
	}
	slices.SortStableFunc(all, func(a, b Answer[insight.Pending]) int { return cmp.Compare(a.Value.Time, b.Value.Time) })
	var rows []T
	for _, r := range all {
		rows = append(rows, row(Held{r.Value.Topic, r.Broker.Name, r.Value.ID, r.Value.OffsetID}, r.Value))
	}
	return pageOf(ListArgs{Limit: a.Limit}, rows), err
}

// javaCount completes a sentence with the number of timers, which is all that a Java broker tells.
func (s *Session) javaCount(ctx context.Context, b Broker, kind, topic string) string {
	counts, err := Decode[body.TimerMetricsSerializeWrapper](s.Call(ctx, b, Request(codec.ReqGetTimerMetrics, nil)))
	if err != nil || kind != insight.Timers {
		return ""
	}
	total := int64(0)
	for name, m := range counts.TimingCount {
		if name == topic || topic == "" && !codec.IsSystemTopic(name) {
			total += m.Count
		}
	}
	return s.textf("; it counts %d", total)
}

// ListTimers lists the delayed messages that are due next.
func (s *Session) ListTimers(ctx context.Context, a *PendingArgs) (*Page[Timer], error) {
	return listPending(ctx, s, insight.Timers, a, func(h Held, p insight.Pending) Timer { return Timer{fromMillis(p.Time), h} })
}

// ListTransactions lists the oldest undecided transactions.
func (s *Session) ListTransactions(ctx context.Context, a *PendingArgs) (*Page[Transaction], error) {
	return listPending(ctx, s, insight.Transactions, a, func(h Held, p insight.Pending) Transaction {
		return Transaction{fromMillis(p.Time), h, p.Group, p.Checks, p.GivenUp, p.Reason}
	})
}

// ResumeTransaction has the broker ask the producers again about a transaction that it has given up.
func (s *Session) ResumeTransaction(ctx context.Context, a *IDArgs) (*Plan, error) {
	m, err := s.GetMessage(ctx, a)
	if err != nil {
		return nil, err
	}
	if m.Topic != codec.TransCheckMaxTimeTopic {
		return nil, Invalidf("message %s is not a transaction that was given up", a.ID)
	}
	p, h := &Plan{}, &codec.ResumeCheckHalfMessageRequestHeader{Topic: m.Properties[codec.PropRealTopic], MsgID: m.OffsetID}
	p.addRequest(s, m.At, s.textf("check transaction %s again", m.ID), Request(codec.ReqResumeCheckHalfMessage, h))
	return p, nil
}
