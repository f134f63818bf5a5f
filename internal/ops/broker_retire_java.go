package ops

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// This file retires a broker with Java's requests.

// setPermission changes the write permission that a broker registers, and keeps in its file.
func (l *look) setPermission(ctx context.Context, b Broker, phase insight.Phase) error {
	settings, err := l.BrokerSettings(ctx, b)
	if err != nil {
		return err
	}
	perm, err := strconv.Atoi(settings[keyPermission])
	if err != nil {
		return errorf("%s of %v: %w", keyPermission, b, err)
	}
	if perm &^= codec.PermWrite; phase == insight.Serving {
		perm |= codec.PermWrite
	}
	_, err = l.Call(ctx, b, SettingRequest(codec.ReqUpdateBrokerConfig, keyPermission, strconv.Itoa(perm)))
	return err
}

const keyStoredMessages = "msgPutTotalTodayNow"

// javaQuiet cannot tell sends from the broker's own messages.
func (run *retiring) javaQuiet() func(context.Context, *look) error {
	var began, changed time.Time
	var last string
	return func(ctx context.Context, l *look) error {
		info, err := l.RuntimeInfo(ctx, l.master)
		if began = cmp.Or(began, time.Now()); info[keyStoredMessages] != last {
			last, changed = info[keyStoredMessages], time.Now()
		}
		switch {
		case err != nil:
			return err
		case time.Since(began) < run.grace:
			return errGrace
		case time.Since(changed) < min(quietTime, run.grace) && !run.Force:
			return errors.New("messages are still being stored")
		}
		return nil
	}
}

// javaWaiting compares the queues of the engines with their offsets. Open pops are in the timer, or in the revive topic.
func (l *look) javaWaiting(ctx context.Context) (*insight.Retirement, error) {
	info, infoErr := l.RuntimeInfo(ctx, l.master)
	h, err := l.holdingsOf(ctx, l.master)
	delays, delayErr := Decode[body.DelayOffsetSerializeWrapper](
		l.Call(ctx, l.master, Request(codec.ReqGetAllDelayOffset, nil)))
	if err = cmp.Or(infoErr, err, delayErr); err != nil {
		return nil, err
	} else if h.takesSends() {
		return nil, errUndone
	}
	figure := func(key string) int64 {
		n, _ := strconv.ParseInt(info[key], 10, 64) // 4.x has no timer
		return max(n, 0)
	}
	revive := codec.ReviveTopic(l.master.Cluster)
	levels := int32(len(strings.Fields(h.settings["messageDelayLevel"])))
	delayed, delayErr := l.behind(ctx, codec.ScheduleTopic, levels, delays.OffsetTable, 1)
	popped, popErr := l.behind(ctx, revive, 0, h.offsetsOf(codec.ReviveGroup, revive), 0)
	r := &insight.Retirement{Counted: true, Arrivals: figure(keyStoredMessages), Waiting: map[string]int64{
		codec.TimerTopic:    figure("timerCongestNum") + figure("timerOffsetBehind"),
		codec.ScheduleTopic: delayed,
		revive:              popped,
	}}
	// Older brokers have no configuration for the half topic, and so no statistics.
	end, halfErr := l.bound(ctx, codec.ReqGetMaxOffset, codec.HalfTopic, 0)
	r.Transactions = int64(end - h.offsetsOf(codec.TransGroup, codec.HalfTopic)[0])
	return r, cmp.Or(delayErr, popErr, halfErr)
}

// bound asks for the first offset of a queue, or for its end.
func (l *look) bound(ctx context.Context, code int, topic string, id int32) (codec.QueueOffset, error) {
	resp, err := l.Call(ctx, l.master, Request(code, &codec.GetMaxOffsetRequestHeader{Topic: topic, QueueID: id}))
	if err != nil {
		return 0, err
	}
	n, err := strconv.ParseInt(resp.Get("offset"), 10, 64)
	return codec.QueueOffset(max(n, 0)), err
}

// javaLags counts for itself, since Java's figure leaves out the queues that take no sends, and the retry topics to which
// no member subscribes.
func (l *look) javaLags(ctx context.Context) ([]insight.GroupSummary, error) {
	groups, groupErr := l.javaGroups(ctx, l.master)
	h, err := l.holdingsOf(ctx, l.master)
	if err = cmp.Or(groupErr, err); err != nil {
		return nil, err
	}
	topicsOf := map[string][]string{}
	for topic, readers := range readersOf(h) {
		for _, group := range readers {
			topicsOf[group] = append(topicsOf[group], topic)
		}
	}
	errs := make([]error, len(groups))
	parallel(len(groups), func(i int) {
		g := &groups[i]
		g.Lag = 0
		for _, topic := range topicsOf[g.Name] {
			if c := h.topics[topic]; c != nil &&
				(codec.IsRetryTopic(topic) || c.WriteQueueNums == 0 || slices.Contains(g.Topics, topic)) {
				n, err := l.behind(ctx, topic, c.ReadQueueNums, h.offsetsOf(g.Name, topic), 0)
				g.Lag, g.Topics, errs[i] = g.Lag+n, append(g.Topics, topic), cmp.Or(errs[i], err)
			}
		}
		if g.Lag > 0 {
			members, _ := l.Connections(ctx, l.master, g.Name) // it only chooses a word
			g.Members = len(members.ConnectionSet)
		}
	})
	return groups, cmp.Or(errs...)
}

// checkCountable refuses a broker that keeps waiting messages where javaWaiting does not see them.
func (run *retiring) checkCountable(own *holdings) error {
	for _, key := range []string{"timerRocksDBEnable", "transRocksDBEnable", "popConsumerKVServiceEnable"} {
		if run.java && own.settings[key] == "true" && !slices.Contains(run.Abandon, key) {
			return Invalidf("%s has %s=true, and what waits in RocksDB cannot be counted; to watch that yourself, add "+
				"--abandon %[2]s", own.Name, key)
		}
	}
	return nil
}
