package recovery

import (
	"cmp"
	"hash/maphash"
	"maps"
	"slices"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

// queueReadBytes is what the scrubber counts for looking a queue up on the disk.
const queueReadBytes = 64 << 10

// entrySums compares many queues with the log at the cost of one read of each, where an audit needs one for almost every
// record. For each log file it adds the hashes of the entries that its records should have, and subtracts those that the
// queues have. Only files with a remainder need the audit.
type entrySums struct {
	o      *base.Settings
	byFile map[int64]uint64
}

func (s *entrySums) hash(topic []byte, queueID int32, e queue.Entry) (file int64, sum uint64) {
	if string(topic) == codec.ScheduleTopic {
		e.TagsCode = 0 // see detailsMatch
	}
	fields := [...]int64{int64(queueHash(topic, queueID)), e.PhyOffset, int64(e.Size), e.TagsCode, e.Base, int64(e.Count)}
	return e.PhyOffset - e.PhyOffset%s.o.MappedFileSizeCommitLog, maphash.Comparable(hashSeed, fields)
}

func (s *entrySums) addRecord(d *record.Dispatch, deleted map[string]codec.PhyOffset) {
	if !d.Consumable() {
		return
	}
	d.SetTagsCode(s.o)
	e := queue.EntryFor(d)
	add := func(topic []byte, queueID int32) {
		if d.PhyOffset >= deleted[string(topic)] {
			file, sum := s.hash(topic, queueID, e)
			s.byFile[file] += sum
		}
	}
	if add(d.Topic, d.QueueID); !s.o.LightDispatch() {
		return
	}
	for l := d.LightEntries(); l.Next(); {
		e.Base = l.Offset
		add(l.Name, record.LightQueueID)
	}
}

// subtractQueue takes off the entries of the records before end. pace hears of the bytes read; its error ends the work.
func (s *entrySums) subtractQueue(q *queueReader, from, end int64, pace func(n int) error) error {
	topic := []byte(q.Topic)
	for i := from; i < q.end; i++ {
		if (i-from)%(queueReadBytes/q.unit) == 0 {
			if err := pace(queueReadBytes); err != nil {
				return err
			}
		}
		e := q.entry(i)
		if queue.IsExtAddress(e.TagsCode) {
			e.TagsCode, _ = q.unitTagsCode(e.TagsCode)
		}
		file, sum := s.hash(topic, q.QueueID, e)
		if _, walked := s.byFile[file]; walked && e.PhyOffset < end && e.Size > 0 && !e.IsBlank() {
			s.byFile[file] -= sum
		}
	}
	return nil
}

// auditRemainders ends a pass that has added the records before end to sums.
func (c *Scrubber) auditRemainders(sums *entrySums, end int64, pace func(n int) error) (failed error) {
	r := c.repairs
	readers := queueReaders{source: r.queues.Reader()}
	for _, topic := range r.queues.Topics() {
		for _, id := range r.queues.QueueIDs(topic) {
			if cq := r.queues.Lookup(topic, id); cq != nil {
				from, _ := cq.Front()
				if err := cmp.Or(sums.subtractQueue(readers.open(cq.Info().QueueKey), from, end, pace), readers.err); err != nil {
					return err
				}
			}
		}
	}
	for _, file := range slices.Sorted(maps.Keys(sums.byFile)) {
		if sums.byFile[file] != 0 {
			failed = cmp.Or(failed, c.walk(scrubWalk{Range: base.Range{From: file, To: min(file+r.cl.Files.FileSize, end)},
				pace: pace}))
		}
	}
	return failed
}
