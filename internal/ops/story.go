package ops

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/internal/shared/msgtrace"
)

// Event is a step in the story of a message.
type Event struct {
	Time    time.Time `json:"time"`
	Event   string    `json:"event"`
	Group   string    `json:"group,omitempty" table:"optional"`
	Attempt *int64    `json:"attempt,omitempty" table:"optional"`
	Client  string    `json:"client,omitempty"`
	TookMs  *int64    `json:"tookMs,omitempty" table:"optional"`
	// Source is "store" or "trace". A trace is only as true as the clients that wrote it, and has their clocks.
	Source string `json:"source"`
	Detail string `json:"detail,omitempty" table:"optional"`
}

// maxTraceRecords bounds what is read of one message's trace.
const maxTraceRecords = 2000

// history is the stored copies of a message.
type history struct {
	topic   string
	sent    []*Message   // in its topic, or on their way there
	retries [][]*Message // for each group: retries, waiting or not, and dead letters
	groups  []Delivery
	shared  bool // other messages of the topic have the same id
}

// copies searches a topic for m. cut says that other messages with its id may have crowded some out.
func (h *history) copies(ctx context.Context, s *Session, m *Message, topic string) (found []*Message, cut bool, err error) {
	if found, err = s.Search(ctx, s.Readers, byID(topic, m.ID)); h.shared {
		cut, found = len(found) >= maxCopies, slices.DeleteFunc(found, m.differs)
	}
	return found, cut, err
}

func storeEvent(m *Message, name string) Event {
	return Event{Time: m.Stored, Event: name, Source: "store"}
}

func inOrder(copies []*Message) []*Message {
	return slices.CompactFunc(slices.SortedFunc(slices.Values(copies), oldestFirst),
		func(a, b *Message) bool { return a.OffsetID == b.OffsetID })
}

// sendEvents tells how a message has reached its topic, or how far it has come. The first event is the send.
func (h *history) sendEvents(m *Message, due func(*Message) time.Time) []Event {
	copies := inOrder(h.sent)
	if len(copies) > 0 {
		m = copies[0]
	}
	events := []Event{{Time: m.Born, Event: "sent", Client: cmp.Or(m.Properties[codec.PropBornHost], m.Producer),
		Source: "store"}}
	var waiting *Message
	for i, c := range copies {
		committed := c.Record.TransactionState() == codec.SysFlagTransactionCommit
		delayed := c.Properties[codec.PropTimerOutMs] != "" || c.Properties[codec.PropRealTopic] != "" && !committed
		switch {
		case i > 0 && c.Topic == codec.TimerTopic && c.Properties[codec.PropTimerRollTimes] != "":
			continue // the timer has only moved a message, or its recall
		case c.Properties[codec.PropTimerDelUniqKey] != "" && c.Properties[codec.PropProducerGroup] == insight.PassingMark:
			continue // a retiring broker has cancelled its copy, and another broker has the message
		case c.Properties[codec.PropTimerDelUniqKey] != "":
			events, waiting = append(events, storeEvent(c, "recalled")), nil
		case c.Topic == codec.TransCheckMaxTimeTopic:
			events = append(events, storeEvent(c, "given up"))
		case c.Topic == h.topic && (delayed || waiting != nil):
			events, waiting = append(events, storeEvent(c, "due")), nil
		case committed && waiting == nil:
			events = append(events, storeEvent(c, "committed"))
		case i == 0:
			events[0].Time = c.Stored
		case c.Topic == codec.HalfTopic && isPutBack(c):
			if copies[i-1].Topic == codec.TransCheckMaxTimeTopic {
				events = append(events, storeEvent(c, "resumed"))
			}
		default:
			events = append(events, storeEvent(c, "sent again"))
		}
		if (c.Topic == codec.TimerTopic || c.Topic == codec.ScheduleTopic) && c.Properties[codec.PropTimerDelUniqKey] == "" {
			waiting = c
		}
	}
	if waiting == nil {
		return events
	}
	if at := due(waiting); !at.IsZero() {
		events = append(events, Event{Time: at, Event: "due", Source: "store", Detail: "not due yet"})
	}
	return events
}

// isPutBack reports whether the broker has made this copy of a half message, and not the producer.
func isPutBack(m *Message) bool {
	return m.Properties[codec.PropTransactionCheckTimes] != "" || m.Properties[codec.PropTransPreparedQueueOffset] != ""
}

// resends reports whether m is the copy that a resend makes of an earlier dead letter. For a group that pulls, it waits
// at the first delay level. Skylark counts its retries anew, and Java counts on.
func (m *Message) resends(dead *Message) bool {
	if codec.IsRetryTopic(m.Topic) {
		return m.Retries == 0
	}
	return m.Topic == codec.ScheduleTopic && m.Queue == 0 && (m.Retries == 1 || m.Retries == dead.Retries+1)
}

func retryEvents(group string, copies []*Message) (events []Event) {
	var dead []*Message
	for _, c := range inOrder(copies) {
		e := storeEvent(c, "retried")
		switch e.Group = group; {
		case codec.IsDLQTopic(c.Topic):
			e.Event, dead = "dead", append(dead, c)
		case slices.ContainsFunc(dead, c.resends):
			e.Event = "resent"
		case !codec.IsRetryTopic(c.Topic):
			e.Event, e.Attempt = "failed", new(int64(max(c.Retries, 1)))
		default:
			e.Attempt = new(int64(c.Retries) + 1)
		}
		events = append(events, e)
	}
	return events
}

// timeline merges the store's events with a trace's. Where both tell of a step, the trace knows more.
func (h *history) timeline(m *Message, traced []Event, due func(*Message) time.Time) []Event {
	events := h.sendEvents(m, due)
	for i, g := range h.groups {
		events = append(events, retryEvents(g.Group, h.retries[i])...)
	}
	for _, e := range traced {
		if i := slices.IndexFunc(events, e.repeats); i >= 0 {
			if e.Group == "" { // a failure keeps the clock of its delivery
				e.Time = events[i].Time
			}
			events[i] = e
		} else {
			events = append(events, e)
		}
	}
	slices.SortStableFunc(events[1:], func(a, b Event) int {
		return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.rank(), b.rank()))
	})
	for i := 2; i < len(events); i++ { // a client may note its last failure after the broker has stored the dead letter
		for j := i - 1; j > 0 && events[i].Source == "trace" && events[i].Time.Sub(events[j].Time) < time.Second; j-- {
			if dead := events[j]; dead.Group == events[i].Group {
				if dead.Event == "dead" && events[i].Event != "consumed" {
					copy(events[j:], events[j+1:i+1])
					events[i] = dead
				}
				break
			}
		}
	}
	return events
}

// rank orders the events of one millisecond.
func (e Event) rank() int64 {
	if e.Event == "dead" {
		return math.MaxInt64
	}
	if e.Attempt == nil {
		return 0
	}
	steps := []string{"retried", "delivered", "failed", "consumed"}
	return *e.Attempt*int64(len(steps)) + int64(slices.Index(steps, e.Event))
}

// repeats reports whether a traced event is the step that the store has shown as o.
func (e Event) repeats(o Event) bool {
	return o.Source == "store" && o.Event == e.Event && o.Group == e.Group &&
		(o.Attempt == nil || e.Attempt != nil && *o.Attempt == *e.Attempt)
}

const traceDenied = "Deliveries are not shown, because you may not read the trace topic."

// readTrace returns the traced events of a message, or says why there are none.
func (s *Session) readTrace(ctx context.Context, traceTopic, id string) (events []Event, note string) {
	q := byID(traceTopic, id)
	q.Extent = Whole
	found, err := s.Search(ctx, s.Readers, q)
	if KindOf(err) == Denied {
		return nil, traceDenied
	} else if err != nil {
		s.warnf("the trace cannot be read: %v", err)
		return nil, ""
	}
	var records []msgtrace.Record
	for _, m := range slices.Backward(found) {
		for r := range msgtrace.Records(string(m.Bytes())) {
			if r.ID != id || len(records) == maxTraceRecords {
				continue
			}
			if r.Client = cmp.Or(r.Client, m.Record.BornHost.Addr().String()); !slices.Contains(records, r) {
				records = append(records, r)
			}
		}
	}
	switch {
	case len(records) == 0:
		note = "There is no trace, so deliveries are not shown. For gRPC clients set the topic attribute trace.enable=true; " +
			"other clients have a switch of their own. A trace takes a few seconds to arrive."
	case len(found) >= maxCopies || len(records) == maxTraceRecords:
		note = "The trace is too long to be shown in full."
	}
	for _, r := range records {
		events = append(events, traceEvent(r, records))
	}
	return events, note
}

var (
	failureDetails = map[int64]string{msgtrace.TimedOut: "the consumer took too long",
		msgtrace.Threw: "the consumer threw an exception", msgtrace.ReturnedNull: "the consumer returned no result",
		msgtrace.Failed: "the consumer reported a failure"}
	outcomeEvents = map[string]string{msgtrace.Commit: "committed", msgtrace.Rollback: "rolled back"}
)

func traceEvent(r msgtrace.Record, all []msgtrace.Record) Event {
	e := Event{Time: fromMillis(r.Millis), Client: r.Client, Source: "trace"}
	either := func(good, bad string) string {
		if r.OK {
			return good
		}
		return bad
	}
	switch r.Kind {
	case msgtrace.Pub:
		e.Event, e.TookMs = either("sent", "send failed"), &r.CostMillis
	case msgtrace.Recall:
		e.Event = either("recalled", "recall failed")
	case msgtrace.EndTransaction:
		if e.Event = cmp.Or(outcomeEvents[r.Outcome], "undecided"); r.FromCheck {
			e.Detail = "the broker asked the producer"
		}
	case msgtrace.SubBefore:
		e.Event, e.Group, e.Attempt = "delivered", r.Group, new(r.Retries+1)
	case msgtrace.SubAfter:
		e.Event, e.Group, e.TookMs, e.Detail = either("consumed", "failed"), r.Group, &r.CostMillis, failureDetails[r.Code]
		for _, before := range all { // older clients write neither time nor group
			if before.Kind == msgtrace.SubBefore && before.Request == r.Request && before.Group == cmp.Or(r.Group, before.Group) &&
				(e.Attempt == nil || before.Millis <= r.Millis) {
				e.Group, e.Client, e.Attempt = before.Group, before.Client, new(before.Retries+1)
				e.Time = fromMillis(max(cmp.Or(r.Millis, before.Millis+r.CostMillis), before.Millis))
			}
		}
	}
	return e
}
