package delivery

import (
	"encoding/binary"
	"fmt"
	"strconv"
	"sync/atomic"

	"skylark/codec/fastjson"
	"skylark/internal/tablelog"
	"skylark/store/timer"
)

// SharedDelays returns the progress of the delay levels as the replicas of a group share it: for each level, the offset
// of the next message as a uvarint.
func (svc *Service) SharedDelays() tablelog.Shared {
	return &tablelog.Small{Changed: &svc.delaysMoved, All: svc.delayEntries, Set: svc.adoptDelays}
}

func (svc *Service) delayEntries() tablelog.Entries {
	e := tablelog.Entries{}
	for lv, at := range svc.Engines().Schedule.Offsets() {
		e[strconv.Itoa(lv)] = binary.AppendUvarint(nil, uint64(at))
	}
	return e
}

func (svc *Service) adoptDelays(changes tablelog.Entries) error {
	if svc.o.Self.Acting.Load() {
		return nil // this slave delivers; its master takes the progress back
	}
	offsets := map[int]int64{}
	for key, value := range changes {
		lv, err := strconv.Atoi(key)
		if err != nil {
			return fmt.Errorf("delivery: delay level: %w", err)
		}
		at, _ := binary.Uvarint(value) // 0 for a deletion
		offsets[lv] = int64(at)
	}
	svc.Engines().Schedule.Adopt(offsets)
	return nil
}

// SharedTimer returns the timer's progress as replicas with fixed roles share it: its checkpoint and its counts. The
// checkpoint's time advances with the clock, so that alone is no change. In controller mode the table is empty, because the
// timer writes records of its own.
func (svc *Service) SharedTimer() tablelog.Shared { return &svc.timer }

const timerCheckpoint, timerCounts = "checkpoint", "counts"

type sharedTimer struct {
	svc     *Service
	changed atomic.Pointer[func()]
	// activeAt is when the timer last took or delivered a message, in ms.
	activeAt atomic.Int64
	// The time and the queue offset of the checkpoint that Changes returned last.
	sharedAt, sharedOffset atomic.Int64
}

// noteActivity is called for each message that the timer takes or delivers.
func (t *sharedTimer) noteActivity() {
	if t.changed.Load() != nil {
		t.activeAt.Store(t.svc.o.Clock.Millis())
	}
}

// PollTimer reports a change of SharedTimer if the checkpoint has moved over a message. It is called periodically.
func (svc *Service) PollTimer() {
	t, engine := &svc.timer, svc.Engines().Timer
	changed := t.changed.Load()
	if changed == nil || engine == nil || svc.o.Self.IsSlave() {
		return
	}
	cp, last := engine.Checkpoint(), t.sharedAt.Load()
	if cp.LastTimerQueueOffset != t.sharedOffset.Load() || cp.LastReadTimeMs != last && last < t.activeAt.Load() {
		(*changed)()
	}
}

func (t *sharedTimer) Watch(changed func()) {
	if !t.svc.o.Config.Broker().EnableControllerMode {
		t.changed.Store(&changed)
	}
}

func (t *sharedTimer) Changes() tablelog.Entries {
	engine := t.svc.Engines().Timer
	if engine == nil || t.changed.Load() == nil || t.svc.o.Self.IsSlave() {
		return nil
	}
	cp := engine.Checkpoint()
	t.sharedAt.Store(cp.LastReadTimeMs)
	t.sharedOffset.Store(cp.LastTimerQueueOffset)
	return tablelog.Entries{timerCheckpoint: cp.Encode(), timerCounts: tablelog.JSON(new(engine.Metrics()))}
}

func (t *sharedTimer) Snapshot() tablelog.Entries { return t.Changes() }

// Apply leaves the timer of a master or an acting master alone: that one has its own files.
func (t *sharedTimer) Apply(changes tablelog.Entries) error {
	engine := t.svc.Engines().Timer
	if engine == nil || t.changed.Load() == nil || !t.svc.o.Self.DeliveryPaused() {
		return nil
	}
	if data := changes[timerCheckpoint]; data != nil {
		cp, err := timer.DecodeCheckpoint(data)
		if err == nil {
			err = engine.Follow(cp)
		}
		if err != nil {
			return err
		}
	}
	if changes[timerCounts] == nil {
		return nil
	}
	var counts timer.Metrics
	if err := fastjson.Unmarshal(changes[timerCounts], &counts); err != nil {
		return err
	}
	return engine.FollowMetrics(counts)
}
