package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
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
		return fmt.Errorf("%s of %v: %w", keyPermission, b, err)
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
	delayed, delayErr := l.behind(ctx, codec.ScheduleTopic, delays.OffsetTable, 1)
	popped, popErr := l.behind(ctx, revive, h.offsets[revive+codec.TopicGroupSeparator+codec.ReviveGroup], 0)
	r := &insight.Retirement{Counted: true, Arrivals: figure(keyStoredMessages), Waiting: map[string]int64{
		codec.TimerTopic:    figure("timerCongestNum") + figure("timerOffsetBehind"),
		codec.ScheduleTopic: delayed,
		revive:              popped,
	}}
	// Older brokers have no configuration for the half topic, and so no statistics.
	resp, halfErr := l.Call(ctx, l.master,
		Request(codec.ReqGetMaxOffset, &codec.GetMaxOffsetRequestHeader{Topic: codec.HalfTopic}))
	if halfErr != nil {
		return nil, halfErr
	}
	end, halfErr := strconv.ParseInt(resp.Get("offset"), 10, 64)
	r.Transactions = end - int64(h.offsets[codec.HalfTopic+codec.TopicGroupSeparator+codec.TransGroup][0])
	return r, cmp.Or(delayErr, popErr, halfErr)
}
