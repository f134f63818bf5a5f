package ops

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"skylark/codec"
	"skylark/codec/body"
)

// Cause is a reason for a group's lag.
type Cause string

// The causes, the most fundamental first.
const (
	BrokerDown           Cause = "broker-down"
	NoMaster             Cause = "no-master"
	AccessDenied         Cause = "access-denied"
	Disabled             Cause = "disabled"
	DamagedRecord        Cause = "damaged-record"
	ArchiveUnreadable    Cause = "archive-unreadable"
	NoConsumer           Cause = "no-consumer"
	MissingTopic         Cause = "missing-topic"
	FormerBrokerDown     Cause = "former-broker-down"
	UnequalSubscriptions Cause = "unequal-subscriptions"
	MessagesPassedOver   Cause = "messages-passed-over"
	SharedClientID       Cause = "shared-client-id"
	UnownedQueue         Cause = "unowned-queue"
	HiddenQueue          Cause = "hidden-queue"
	RateLimited          Cause = "rate-limited"
	StuckOrderedMessage  Cause = "stuck-ordered-message"
	HeldLimit            Cause = "held-limit"
	BlockedKeys          Cause = "blocked-keys"
	HotKey               Cause = "hot-key"
	StuckMessage         Cause = "stuck-message"
	RetryStorm           Cause = "retry-storm"
	SlowConsumers        Cause = "slow-consumers"
	CatchingUp           Cause = "catching-up"
	UncommittedRetries   Cause = "uncommitted-retries"
	Broadcasts           Cause = "broadcasts"
	UnreadExpiring       Cause = "unread-expiring"
	Healthy              Cause = "healthy"
)

var explanations = map[Cause]struct{ summary, advice string }{
	BrokerDown: {"A broker with queues of the group is down",
		"The lag leaves out its messages. Start that broker. If it is gone for good, run mqadmin wipeWritePerm for it."},
	NoMaster: {"A broker has no master, and the group finishes nothing there",
		"Start the replicas that are down. In controller mode, also check that most controllers are running."},
	AccessDenied: {"Access control denies a consumer",
		"Grant the right with 'skylark admin policy set USER RESOURCE Sub,Get', and check that no entry denies it or limits " +
			"it to other addresses. If that user should not consume here, stop its consumer."},
	Disabled: {"Consumption is switched off", "Enable the group."},
	NoConsumer: {"No consumer is connected", "Start a consumer, or delete the group if it is no longer needed. " +
		"If one is running, look for 'access denied' in the logs of the proxies and brokers."},
	DamagedRecord: {"A queue waits for a replica's copy of a damaged message",
		"Start all replicas of that broker. If one is lost for good, give the message up with skipLostArchives=true."},
	ArchiveUnreadable: {"A queue's next message is in an archive that cannot be read",
		"Check the tier's storage, and look for the error in the broker's log. The consumers go on once it can be read."},
	MissingTopic: {"The group subscribes to a topic that no broker has",
		"Check the topic's name in the consumers, or create the topic."},
	FormerBrokerDown: {"A queue of a static topic has moved, and its former broker is down",
		"Pull and ordered consumers wait for it, and other consumers get its messages later. The lag leaves those out. " +
			"Start that broker. If it is lost for good, give up its messages: " +
			"start an empty broker of that name, and run mqadmin updateStaticTopic -fr true with the present number of queues."},
	UnequalSubscriptions: {"The members subscribe differently",
		"Give all members the same topics and filters, or use separate groups. Until then messages are skipped or left."},
	MessagesPassedOver: {"Messages were passed over while the filters differed",
		"Once all members agree, reset these queues. The messages after those offsets come again too."},
	SharedClientID: {"Several consumers have one client id",
		"They consume the same queues. Give each process its own instanceName."},
	StuckMessage: {"One message holds the offset back",
		"Later messages are finished. Find out why the handler for this message does not return."},
	UnreadExpiring: {"Unread messages will soon be deleted",
		"Let the group catch up, or keep messages longer."},
	UnownedQueue: {"A queue has no owner",
		"Look for a frozen member, two members with one client id, or different allocation strategies."},
	HiddenQueue: {"Unread messages lie in a queue that consumers cannot see",
		"Raise the number of read queues until the group has finished them."},
	RateLimited: {"A rate limit holds the group back", "Raise or remove the group attribute max.receive.rate."},
	StuckOrderedMessage: {"An ordered message blocks its queue",
		"Fix the handler for this message, or reset the queue's offset past it."},
	HeldLimit: {"A queue waits because too many messages are held behind their keys",
		"Nothing is dropped. Fix or speed up the handler for those keys, or raise maxHeldMessages."},
	HotKey: {"One key gets more messages than one consumer can finish",
		"A key goes to one consumer at a time, so more members do not help. Speed up the handler, or split the key."},
	UncommittedRetries: {"A lite pull consumer has got retries that still count as lag",
		"Nothing needs to be done. They are finished when it commits a later message."},
	BlockedKeys: {"Some keys are blocked",
		"Fix the handler for these messages. Each holds back only its own key, unless they fill a push consumer's cache."},
	RetryStorm:    {"Many messages fail and are retried", "Find out from the consumers' logs why the handler fails."},
	SlowConsumers: {"The consumers are slower than the producers", "Speed up the handler, or add threads, members and queues."},
	CatchingUp:    {"The group is catching up", "The lag is shrinking. Wait, or add members."},
	Broadcasts:    {"The group broadcasts", "Each member keeps its own offsets, so the brokers know no lag."},
	Healthy:       {"The group keeps up", ""},
}

// Finding is one cause with its evidence.
type Finding struct {
	Cause   Cause  `json:"cause"`
	Summary string `json:"summary"`
	Detail  string `json:"detail,omitempty"`
	Advice  string `json:"advice,omitempty"`
	// Template is Detail with {0}, {1} and so on in place of Values, for translation.
	Template string   `json:"template,omitempty" table:"-"`
	Values   []string `json:"values,omitempty" table:"-"`
	// Queues are the affected ones. In a stuck queue, the blocking message is at the committed offset.
	Queues []Progress `json:"queues,omitempty"`
}

// Diagnosis answers "why is this group behind?". The rates are the messages that arrived and that were finished per second
// of the observation. A group without consumers is not observed, and its InRate is that of the last minute.
type Diagnosis struct {
	Group    string    `json:"group"`
	Lag      int64     `json:"lag"`
	Members  int       `json:"members"`
	InRate   float64   `json:"inRate"`
	OutRate  float64   `json:"outRate"`
	Findings []Finding `json:"findings" table:"detail"`
}

func (d *Diagnosis) add(cause Cause, queues []Progress, template string, values ...any) *Finding {
	e := explanations[cause]
	f := Finding{Cause: cause, Summary: e.summary, Advice: e.advice, Template: template, Queues: queues}
	format, args := template, []any{}
	for i, v := range values {
		text := fmt.Sprint(v)
		if n, ok := v.(float64); ok {
			text = fmt.Sprintf("%.1f", n)
		}
		f.Values, args = append(f.Values, text), append(args, text)
		format = strings.ReplaceAll(format, fmt.Sprintf("{%d}", i), fmt.Sprintf("%%[%d]v", i+1))
	}
	f.Detail = phrasef(format, args...).Error()
	d.Findings = append(slices.DeleteFunc(d.Findings, func(f Finding) bool { return f.Cause == Healthy }), f)
	return &d.Findings[len(d.Findings)-1]
}

// DiagnoseArgs name a group to observe.
type DiagnoseArgs struct {
	GroupArgs
	Window string `json:"window" default:"5s" help:"how long to observe a group that has consumers"`
}

const (
	maxWindow      = time.Minute
	maxAskedTopics = 32
	// commitDelay is how long an offset may trail a healthy consumer: a long poll, and then a periodic commit.
	commitDelay = 45 * time.Second
	// skipAfter tells a message that blocks its queue from one that is only slow to handle.
	skipAfter = 30 * time.Second
	// A retry storm is at least stormRetries in a minute, which make up at least stormShare of the deliveries.
	stormRetries = 10
	stormShare   = 0.1
)

// DiagnoseGroup looks at a group twice and names the causes of its lag.
func (s *Session) DiagnoseGroup(ctx context.Context, a *DiagnoseArgs) (*Diagnosis, error) {
	window, err := time.ParseDuration(a.Window)
	if err != nil || window <= 0 || window > maxWindow {
		return nil, Invalidf("window %q is not a time of at most %v", a.Window, maxWindow)
	}
	began := time.Now()
	before, err := s.GetGroup(ctx, &a.GroupArgs)
	if err != nil && KindOf(err) == NotFound {
		return s.diagnoseUnknown(ctx, a.Group, err)
	} else if err != nil {
		return nil, err
	}
	after := before
	if len(before.Members) > 0 || before.OutRate > 0 { // some consumers send no heartbeat
		if !Wait(ctx, window) {
			return nil, ctx.Err()
		}
		window = time.Since(began)
		if after, err = s.GetGroup(ctx, &a.GroupArgs); err != nil {
			return nil, err
		}
	}
	checks := s.checkMembers(ctx, a.Group)
	after.confirmSharedIDs(checks)
	d := diagnose(before, after, window, max(after.sentBack, s.recentRetries(ctx, after)))
	if after == before {
		d.InRate = after.inRate
	}
	d.addDenials(after, checks)
	former := s.strandedQueues(ctx, after)
	d.addOutage(BrokerDown, nil, s.downBrokers(ctx, after, former))
	if missing := s.missingTopics(ctx, after); len(missing) > 0 {
		d.add(MissingTopic, nil, "{0}", strings.Join(missing, ", "))
	}
	d.addStranded(former)
	d.addUnavailable(s.unavailableQueues(ctx, d))
	d.addExpiry(after)
	return d, nil
}

// missingTopics lists the subscribed topics that no broker has. It asks about maxAskedTopics at most.
func (s *Session) missingTopics(ctx context.Context, g *Group) (missing []string) {
	if s.Direct+s.Cluster+s.Broker != "" { // the other brokers may have them
		return nil
	}
	asked := 0
	for _, topic := range sortedKeys(g.subscribed) {
		if codec.IsLMQ(topic) || codec.IsRetryTopic(topic) ||
			slices.ContainsFunc(g.Queues, func(q Progress) bool { return q.Topic == topic }) {
			continue
		} else if asked++; asked > maxAskedTopics {
			break
		}
		configs, err := s.topicConfigs(ctx, s.Readers, topic)
		if err == nil && !slices.ContainsFunc(configs, func(a Answer[*body.TopicConfig]) bool { return a.Value != nil }) {
			missing = append(missing, topic)
		}
	}
	if _, partial := s.Warnings(); partial { // the silent broker may have them
		return nil
	}
	return missing
}

// recentRetries counts what has reached the group's retry topics in the last minute.
func (s *Session) recentRetries(ctx context.Context, g *Group) (n int64) {
	seen := map[string]bool{}
	for _, p := range g.Queues {
		if !codec.IsRetryTopic(p.Topic) || p.End == 0 || seen[p.Topic] {
			continue
		}
		seen[p.Topic] = true
		queues, _, _ := s.queues(ctx, s.Readers, p.Topic)
		for _, q := range queues {
			if from, err := s.OffsetAt(ctx, q, time.Now().Add(-time.Minute).UnixMilli()); err == nil {
				n += int64(q.MaxOffset - from)
			}
		}
	}
	return n
}

// movement sorts the queues that still have messages of the first observation.
type movement struct {
	unreadable, unowned, limited, stuck, held, hot, slow, uncommitted []Progress

	in, out         int64 // all queues
	slowIn, slowOut int64
	left            int64           // retries that a broadcasting group cannot read
	served          map[string]bool // the brokers at which the group has finished messages
	servedTopics    map[topicAt]bool
}

type topicAt struct{ topic, broker string }

// popTarget returns the topic that the members name in order to pop a queue.
func (g *Group) popTarget(q Progress) topicAt {
	if parent, _, isLite := codec.SplitLiteQueue(q.Topic); isLite {
		return topicAt{parent, q.Broker}
	}
	for _, prefix := range []string{codec.PopRetryTopicV1("", g.Name), codec.PopRetryTopicV2("", g.Name)} {
		if topic, ok := strings.CutPrefix(q.Topic, prefix); ok {
			return topicAt{topic, q.Broker}
		}
	}
	return topicAt{q.Topic, q.Broker}
}

// popsReach reports whether pops are served that could have come to q. They may never come to a queue of low priority.
func (m *movement) popsReach(g *Group, q Progress) bool {
	return m.servedTopics[g.popTarget(q)] || q.Topic == codec.RetryTopic(g.Name) && m.served[q.Broker]
}

// heldBack reports whether requests have waited for a broker's limit between two observations.
func heldBack(before, after *Group, broker string) bool {
	was, is := before.limits[broker], after.limits[broker]
	return is.Held > was.Held || is.Waiting && was.Waiting
}

// onlyOffsetTrails reports whether a queue's lag consists of messages that are finished or that the filter will pass over.
func (g *Group) onlyOffsetTrails(q Progress) bool {
	return !q.busy && (g.filters(q.Topic) || q.InFlight > 0) && q.LagSeconds < commitDelay.Seconds()
}

func (g *Group) filters(topic string) bool {
	return slices.ContainsFunc(g.Subscriptions, func(s Subscription) bool {
		return s.Topic == topic && s.Expression != "" && s.Expression != body.SubscribeAll
	})
}

// hasFinishedMost reports whether a concurrent owner holds only a small part of what it has pulled beyond its offset. With a
// filter the rest may never have been delivered, so it must hold fewer messages than a client has threads by default.
// An old message that is the only one counts too.
func (g *Group) hasFinishedMost(q Progress) bool {
	const defaultThreads = 20
	return q.held > 0 && 2*q.held <= q.InFlight && (q.held < defaultThreads || !g.filters(q.Topic)) ||
		q.held == 1 && q.Lag == 1 && q.LagSeconds >= skipAfter.Seconds()
}

// keepsOnePopOpen reports whether the same old message was open in both observations, while most later ones are finished.
// A retry may only be waiting out its delay.
func keepsOnePopOpen(was, q Progress) bool {
	return was.firstUnacked != nil && q.firstUnacked != nil && *was.firstUnacked == *q.firstUnacked && !q.Ordered &&
		!codec.IsRetryTopic(q.Topic) && q.LagSeconds >= skipAfter.Seconds() &&
		(q.InFlight == 1 || 2*q.InFlight <= int64(q.Committed-*q.firstUnacked))
}

func compare(before, after *Group, storm bool) (m movement) {
	earlier := map[body.MessageQueue]Progress{}
	m.served, m.servedTopics = map[string]bool{}, map[topicAt]bool{}
	for _, q := range before.Queues {
		earlier[q.key()] = q
	}
	for _, q := range after.Queues {
		was, ok := earlier[q.key()]
		if !ok {
			continue
		}
		in := int64(max(q.End-was.End, 0))
		out := max(in-(q.Lag-was.Lag), 0)
		m.in, m.out, m.served[q.Broker] = m.in+in, m.out+out, m.served[q.Broker] || out > 0
		if out > 0 {
			m.servedTopics[after.popTarget(q)] = true
		}
		switch {
		case after.Broadcasting && codec.IsRetryTopic(q.Topic) && !after.subscribed[codec.RetryTopic(after.Name)]:
			m.left += q.Lag
		case !storm && q.Lag-q.InFlight <= in && keepsOnePopOpen(was, q):
			q.Committed = *q.firstUnacked
			m.held = append(m.held, q)
		case out >= was.Lag, q.firstHeld >= was.End:
		case q.damaged: // see addDamaged
		case q.awaitsCommit:
			m.uncommitted = append(m.uncommitted, q)
		case out == 0 && q.unreadable:
			m.unreadable = append(m.unreadable, q)
		case out == 0 && q.Owner == "" && !q.Popped && after.ownersKnown:
			m.unowned = append(m.unowned, q)
		case heldBack(before, after, q.Broker) && (out > 0 || !q.Ordered || q.InFlight == 0 || was.InFlight == 0 ||
			q.ByKey != nil && !q.ByKey.Full && !q.waitsOnlyForBlockedKeys(in)):
			m.limited = append(m.limited, q)
		case out > 0 && out <= in && hasHotKey(was, q, in):
			m.hot = append(m.hot, q)
		case after.Conflict != "" && !q.busy, after.onlyOffsetTrails(q):
		case q.ByKey != nil && (q.ByKey.Full || q.waitsOnlyForBlockedKeys(in)):
		case out == 0 && q.Ordered && q.ByKey == nil && q.busy && was.busy:
			q.Skippable = q.awaited && was.awaited && q.Committed == was.Committed && q.stalled >= skipAfter
			m.stuck = append(m.stuck, q)
		case out == 0 && was.held > 0 && q.firstHeld == was.firstHeld && after.hasFinishedMost(q):
			q.Committed = q.firstHeld
			m.held = append(m.held, q)
		case q.Popped && q.Lag-q.InFlight <= in && (storm || codec.IsRetryTopic(q.Topic)): // failed ones wait out their delay
		default:
			m.slow, m.slowIn, m.slowOut = append(m.slow, q), m.slowIn+in, m.slowOut+out
		}
	}
	return m
}

func diagnose(before, after *Group, window time.Duration, retries int64) *Diagnosis {
	storm := retries >= stormRetries && float64(retries) >= stormShare*after.OutRate*time.Minute.Seconds()
	after = after.withKeysBlockedFor(window)
	m := compare(before, after, storm)
	rate := func(n int64) float64 { return float64(n) / window.Seconds() }
	d := &Diagnosis{Group: after.Name, Lag: after.Lag, Members: len(after.Members), InRate: rate(m.in), OutRate: rate(m.out)}
	if after.Config.Enabled != nil && !*after.Config.Enabled {
		d.add(Disabled, nil, "")
		return d
	}
	defer d.addNoMaster(after.stoppedAtSlaves(m.served))
	if d.addDamaged(after); d.Members == 0 && m.out == 0 {
		d.add(NoConsumer, nil, "")
		d.addPassedOver(after)
		d.addHidden(after)
		d.addBlockedKeys(after)
		return d
	}
	d.addForbidden(after, m.unreadable)
	if len(after.differing) == 2 {
		d.add(UnequalSubscriptions, nil, "clients {0} and {1}", after.differing[0], after.differing[1])
	} else if after.Conflict != "" {
		d.add(UnequalSubscriptions, nil, "{0}", after.Conflict)
	}
	d.addPassedOver(after)
	d.addHidden(after)
	d.addSharedIDs(before, after)
	d.addUnowned(after, m.unowned)
	if len(m.limited) > 0 {
		broker := m.limited[0].Broker
		d.add(RateLimited, m.limited, "max.receive.rate is {0} on {1}", after.limits[broker].PerSecond, broker)
	}
	if len(m.stuck) > 0 {
		d.addStuck(m.stuck, window)
	}
	d.addBlockedKeys(after)
	d.addHotKeys(m.hot)
	if len(m.held) > 0 {
		d.addHeld(m.held)
	}
	if storm {
		d.add(RetryStorm, nil, "{0} retries in the last minute", retries)
	}
	if len(m.slow) > 0 {
		cause := SlowConsumers
		if m.slowOut > m.slowIn {
			cause = CatchingUp
		}
		f := d.add(cause, m.slow, "these queues get {0} and finish {1} messages a second", rate(m.slowIn), rate(m.slowOut))
		atWork := func(q Progress) bool { return q.busy || q.Popped && m.popsReach(after, q) }
		if m.slowOut == 0 && !slices.ContainsFunc(m.slow, atWork) {
			f.Summary = "The consumers fetch or commit nothing"
			f.Advice = "After a failover, clients need up to 30 s to find the master. " +
				"Otherwise look for a paused member, and for 'access denied' in the logs of the proxies and brokers."
		}
	}
	if len(m.uncommitted) > 0 {
		d.add(UncommittedRetries, m.uncommitted, "")
	}
	if after.Broadcasting {
		d.addBroadcasts(m.left)
	} else if len(d.Findings) == 0 {
		d.add(Healthy, nil, "")
	}
	return d
}

func (d *Diagnosis) addBroadcasts(retries int64) {
	if retries == 0 {
		d.add(Broadcasts, nil, "")
		return
	}
	f := d.add(Broadcasts, nil, "{0} retries are left from clustering consumers", retries)
	f.Advice = "Broadcasting members get no retries. After 10 minutes without a clustering member, these become dead letters."
}

func (d *Diagnosis) addDamaged(g *Group) {
	if queues := slices.DeleteFunc(slices.Clone(g.Queues), func(q Progress) bool { return !q.damaged }); len(queues) > 0 {
		q := queues[0]
		d.add(DamagedRecord, queues, "offset {0} of queue {1} of {2} on {3}", q.delivered, q.Queue, q.Topic, q.Broker)
	}
}

func (d *Diagnosis) addForbidden(g *Group, unreadable []Progress) {
	if len(g.noBroadcast) > 0 {
		f := d.add(Disabled, nil, "{0}", strings.Join(g.noBroadcast, ", "))
		f.Summary = "The group may not broadcast"
		f.Advice = "Allow broadcasting in the group's settings, or run the members in clustering mode."
	}
	if all := slices.Concat(unreadable, g.closed); len(all) > 0 {
		f := d.add(Disabled, unreadable, "{0} on {1}", all[0].Topic, all[0].Broker)
		f.Summary = "The group may not read a topic"
		f.Advice = "Restore the read permission in the topic's perm or in brokerPermission, or lift the group's ban on it."
	}
}

func (d *Diagnosis) addUnowned(g *Group, queues []Progress) {
	if len(queues) > 0 {
		f := d.add(UnownedQueue, queues, "")
		if _, _, isLite := codec.SplitLiteQueue(queues[0].Topic); isLite {
			f.Advice = "Check that a member subscribes to these lite topics, and that it is not frozen."
		} else if !slices.ContainsFunc(g.Queues, func(q Progress) bool { return q.Owner != "" || q.Popped }) {
			f.Advice = "No member reads any queue. Look in the consumers' logs for requests that are refused, or for a frozen member."
		}
	}
}

func (d *Diagnosis) addHidden(g *Group) {
	if len(g.hidden) > 0 {
		q := g.hidden[0]
		d.add(HiddenQueue, g.hidden, "{0} messages in queue {1} of {2} on {3}", q.Lag, q.Queue, q.Topic, q.Broker)
	}
}

func (d *Diagnosis) addHeld(queues []Progress) {
	if q := queues[0]; q.Popped {
		f := d.add(StuckMessage, queues, "offset {0} of queue {1} of {2} on {3} is not acknowledged", q.Committed, q.Queue,
			q.Topic, q.Broker)
		f.Summary = "One message stays unacknowledged"
		f.Advice = "Later messages are finished. Its handler is still running, or has failed and waits for the retry."
	} else {
		d.add(StuckMessage, queues, "{0} holds offset {1} of queue {2} of {3} on {4}", q.Owner, q.Committed, q.Queue, q.Topic,
			q.Broker)
	}
}

func (d *Diagnosis) addStuck(queues []Progress, longest time.Duration) {
	for _, q := range queues {
		if q.awaited {
			longest = max(longest, q.stalled)
		}
	}
	if longest >= 2*time.Minute {
		d.add(StuckOrderedMessage, queues, "no progress for {0} minutes", int(longest.Minutes()))
		return
	}
	if f := d.add(StuckOrderedMessage, queues, "no progress for at least {0} s", longest.Seconds()); longest < skipAfter {
		f.Advice = "The handler may only be slow. If the queue still waits in 30 s, fix the handler for this message."
	}
}

func (d *Diagnosis) addPassedOver(g *Group) {
	var queues []Progress
	var resets []string
	var count int64
	for _, q := range g.Queues {
		if q.PassedOver != nil {
			queues, count = append(queues, q), count+q.PassedOver.Count
			resets = append(resets, resetCommand(g.Name, q.key(), q.PassedOver.First))
		}
	}
	if count > 0 {
		d.add(MessagesPassedOver, queues, "{0} messages; to recover them, run: {1}", count, strings.Join(resets, "; "))
	}
}
