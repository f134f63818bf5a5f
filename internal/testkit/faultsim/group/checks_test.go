package group

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"skylark/broker/lock"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/vfs"
)

// watch checks what must hold at every moment: one complete master in each epoch, one leading controller in each
// term, and logs that are equal as far as they are confirmed.
func (r *rig) watch() {
	if v := r.observer.lookUp(); v.master != nil {
		r.sawMaster(v.epoch, v.master)
	}
	for _, m := range r.brokers {
		if cache := r.epochs(m); cache != nil && cache.BrokerID == codec.MasterID && lastEpoch(cache) > 0 {
			r.sawMaster(lastEpoch(cache), m)
			if _, err := m.disk.Stat("/store/logGap"); err == nil && m.process.leads() == nil {
				r.failf("incomplete master: %v serves with a gap before its log", m)
			}
		}
	}
	for _, m := range r.controllers {
		if info := r.runtimeInfo(m); info["controllerLeaderId"] == m.name {
			if other, ok := r.leaders[info["term"]]; ok && other != m.name {
				r.failf("two leaders: %s and %v in term %s", other, m, info["term"])
			}
			r.leaders[info["term"]] = m.name
		}
	}
	r.compareConfirmedLogs()
}

func (r *rig) sawMaster(epoch int32, m *machine) {
	if other, ok := r.masters[epoch]; ok && other != m.name {
		r.failf("two masters: %s and %v in epoch %d", other, m, epoch)
	}
	r.masters[epoch] = m.name
}

func (r *rig) runtimeInfo(m *machine) map[string]string {
	var info body.KVTable
	if m.running() {
		decoded(r.observer.callAt(m, request(codec.ReqGetBrokerRuntimeInfo, nil, nil)), &info)
	}
	return info.Table
}

// recordsOf returns the records on a broker's disk that lie in [from, end), by their offsets.
func recordsOf(m *machine, from, end int64) map[int64][]byte {
	all := map[int64][]byte{}
	for _, at := range m.logFiles() {
		if at < from || at >= end {
			continue
		}
		log := sure(vfs.ReadFile(m.disk, logFile(at)))
		for log = log[:min(end-at, int64(len(log)))]; len(log) >= codec.BlankRecordBytes; {
			size, magic := codec.RecordSize(log)
			if size <= 0 || int(size) > len(log) {
				break
			}
			if magic == codec.MagicV1 || magic == codec.MagicV2 {
				all[at] = log[:size]
			}
			log, at = log[size:], at+int64(size)
		}
	}
	return all
}

// confirmedOffset is how much of its log a broker has shown to consumers, as its checkpoint file says in
// Java's format.
func confirmedOffset(m *machine) int64 {
	data, err := vfs.ReadFile(m.disk, "/store/checkpoint")
	if err != nil || len(data) < 40 {
		return 0
	}
	return max(int64(binary.BigEndian.Uint64(data[32:])), 0)
}

// compareConfirmedLogs compares each confirmed log with what any broker has ever confirmed.
func (r *rig) compareConfirmedLogs() {
	synctest.Wait()
	for _, m := range r.brokers {
		if m.process == nil {
			continue // its log is whole only after recovery
		}
		for at, record := range recordsOf(m, 0, confirmedOffset(m)) {
			if known, ok := r.confirmed[at]; r.damaged.contains(at) {
				continue
			} else if !ok {
				r.confirmed[at] = record
			} else if !bytes.Equal(record, known) {
				r.fatalf("logs differ: %v has confirmed %s, where there was %s", m, describe(record), describe(known))
			}
		}
	}
}

func describe(record []byte) string {
	rec, err := codec.ParseRecord(record, false)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%s %.60q at %d", rec.Topic, rec.Body, rec.PhyOffset)
}

// expectEqualReplicas waits until the slaves have the master's tables and log.
func (r *rig) expectEqualReplicas(master *machine) {
	r.t.Helper()
	var problem string
	if !within(waitLimit, func() bool {
		want, end := r.tablesOf(master), int64(r.epochs(master).MaxOffset)
		for _, m := range r.others(master) {
			if list := want.differences(r.tablesOf(m)); len(list) > 0 {
				problem = fmt.Sprintf("tables differ: at %v and %v, %s", master, m, strings.Join(list, "; "))
				return false
			}
			synctest.Wait()
			from := max(master.logFiles()[0], m.logFiles()[0])
			if !maps.EqualFunc(recordsOf(master, from, end), recordsOf(m, from, end), bytes.Equal) {
				problem = fmt.Sprintf("logs differ: at %v and %v, before %d", master, m, end)
				return false
			}
		}
		return true
	}) {
		r.failf("%s", problem)
	}
}

// expectIdle waits until the master's log has not grown for the given time. Work that is under way may end
// first; clients do their part of it in meanwhile. That includes the locks that nobody renews.
func (r *rig) expectIdle(master *machine, quiet time.Duration, meanwhile func()) {
	r.t.Helper()
	end, since, limit := r.epochs(master).MaxOffset, time.Now(), time.Now().Add(waitLimit+lock.MaxLiveTime)
	for time.Since(since) < quiet {
		meanwhile()
		elapse(time.Second)
		if now := r.epochs(master).MaxOffset; now != end {
			if end, since = now, time.Now(); since.After(limit) {
				log := recordsOf(master, 0, int64(end))
				r.fatalf("not idle: the log still grows, by %s", describe(log[slices.Max(slices.Collect(maps.Keys(log)))]))
			}
		}
	}
}
