package retire

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"slices"
	"strconv"
	"unique"

	"skylark/broker/internal/waiting"
	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/store"
	"skylark/store/timer"
)

// timersPerScan bounds the memory of a round, at about 200 bytes each. More are taken in several scans.
const timersPerScan = 1 << 19

// timerSet is the messages of one key. There are several only if a producer has reused an id.
type timerSet struct {
	waiting.TimerKey
	recalled bool
	records  []timerRecord
}

// timerRecord stands for a message and the copies that it has got by rolling.
type timerRecord struct {
	at      codec.PhyOffset
	content uint64
}

var seed = maphash.MakeSeed()

func contentOf(rec *codec.Record) uint64 {
	props := codec.RemoveProperty(nil, rec.Properties, wayProperties...)
	return maphash.Comparable(seed, [...]uint64{maphash.Bytes(seed, props), maphash.Bytes(seed, rec.Body),
		uint64(rec.BornTimestamp), uint64(waiting.Number(rec, codec.PropRealQueueID))})
}

func (r *round) passTimers(backlog timer.Backlog) error {
	r.firstTimer = max(r.firstTimer, r.o.Store.MinOffset(codec.TimerTopic, 0))
	for part, parts := uint64(0), uint64(1); part < parts; part++ {
		sets, total, err := r.findTimers(backlog, part, parts)
		if err == nil && parts == 1 && total > timersPerScan {
			parts = total/timersPerScan + 1
			sets, _, err = r.findTimers(backlog, part, parts)
		}
		if err != nil {
			return err
		}
		for _, set := range sets {
			if err := r.passSet(set); err != nil {
				return err
			}
		}
	}
	return nil
}

// findTimers returns a part of the timers that wait, in the order of their arrival, and the number of waiting records in all
// parts. If there is one part and that number exceeds timersPerScan, the sets are incomplete.
func (r *round) findTimers(backlog timer.Backlog, part, parts uint64) (sets []*timerSet, total uint64, err error) {
	byKey, revive := map[waiting.TimerKey]*timerSet{}, codec.ReviveTopic(r.o.Config.Broker().BrokerClusterName)
	err = r.each(codec.TimerTopic, 0, r.firstTimer, func(rec *codec.Record, topic string, e store.QueueEntry) error {
		slot := waiting.Number(rec, codec.PropTimerOutMs)
		if topic == revive || !backlog.Waits(rec.QueueOffset, slot) { // open pops count as lag
			if total == 0 {
				r.firstTimer = rec.QueueOffset + 1
			}
			return nil
		}
		key, recalls := waiting.TimerKeyOf(rec, unique.Make(topic).Value())
		if total++; parts == 1 && total > timersPerScan || maphash.String(seed, key.ID)%parts != part {
			return nil
		}
		set := byKey[key]
		if set == nil {
			set = &timerSet{TimerKey: key}
			byKey[key], sets = set, append(sets, set)
		}
		if set.recalled = set.recalled || recalls; !set.recalled {
			content := contentOf(rec)
			if waiting.Number(rec, codec.PropTimerRollTimes) > 0 {
				set.records = slices.DeleteFunc(set.records, func(old timerRecord) bool { return old.content == content })
			}
			set.records = append(set.records, timerRecord{e.PhyOffset, content})
		}
		return nil
	})
	return slices.DeleteFunc(sets, func(set *timerSet) bool { return set.recalled }), total, err
}

// passSet returns only errors that end the round.
func (r *round) passSet(set *timerSet) error {
	if r.interrupted() {
		return errInterrupted
	}
	topic := set.Topic
	void := r.o.Delivery.VoidBefore(topic) // the topic may have been deleted since the scan
	if set.records = slices.DeleteFunc(set.records, func(t timerRecord) bool { return t.at < void }); len(set.records) == 0 {
		return nil
	}
	if waiting.Movable(topic) && set.ID != "" && !r.tooSoon(set.Slot) {
		err := r.sendSet(set)
		if err == nil {
			return r.cancel(set)
		}
		r.problem = cmp.Or(r.problem, err)
	}
	r.waiting[topic] += int64(len(set.records))
	return nil
}

func (r *round) sendSet(set *timerSet) error {
	end := set.Slot + int64(r.o.Config.Store().TimerPrecisionMs)
	for _, record := range set.records {
		if r.sent[record.at] {
			continue
		}
		rec, err := r.read(record.at)
		if err != nil {
			return err
		}
		due := waiting.Number(&rec, codec.PropTimerDeliverMs)
		if due <= set.Slot || due > end { // it has asked for a delay
			due = end
		}
		to, err := r.choose(&rec, set.Topic, due)
		if err == nil {
			err = r.send(to, &rec, due)
		}
		if err != nil {
			return err
		}
		r.sent[record.at] = true
	}
	for _, record := range set.records {
		delete(r.sent, record.at)
	}
	return nil
}

// cancel appends a recall, and waits for the replicas. It skips the timer's checks, which may refuse a full slot.
func (r *round) cancel(set *timerSet) error {
	if !r.leads() {
		return errInterrupted
	}
	host, key := r.o.Self.StoreHost(), set.ID
	if r.o.Config.Store().AppendTopicForTimerDeleteKey {
		key = timer.RecallKey(set.Topic, key)
	}
	m := &codec.Message{Topic: codec.TimerTopic, BornTimestamp: r.o.Clock.Millis(), BornHost: host, StoreHost: host,
		Body: []byte("0")}
	for _, p := range [][2]string{{codec.PropTimerDelUniqKey, key}, {codec.PropUniqKey, set.ID},
		{codec.PropTimerOutMs, strconv.FormatInt(set.Slot, 10)}, {codec.PropRealTopic, set.Topic},
		{codec.PropRealQueueID, "0"}, {codec.PropProducerGroup, insight.PassingMark}} {
		m.Properties = codec.AppendProperty(m.Properties, p[0], p[1])
	}
	if put := r.o.Store.AppendFromReserve(m); put.Status != store.PutOK {
		r.unfinished = func() error { return r.cancel(set) }
		return fmt.Errorf("a message that was passed on cannot be cancelled here: %v: %w", put.Status, put.Err)
	}
	r.passed.Add(int64(len(set.records)))
	return r.confirm()
}
