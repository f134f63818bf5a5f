package store

import (
	"cmp"
	"sort"
	"sync"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/record"
)

// timeSearchBytes bounds the search for the start of a record in one file.
const timeSearchBytes = 16 << 20

// StoreTimeAfter returns the store time of the first record that begins at or after p, or else that of the last record.
// p may lie within a record, as what a slave confirms does. Unlike RecordStart it does not walk the file.
// For a record of AppendCopies it returns about the time of that call.
func (s *MessageStore) StoreTimeAfter(p PhyOffset) int64 {
	p = max(p, s.MinPhyOffset())
	for _, from := range []PhyOffset{p, p + PhyOffset(s.LogFileBytes()-int64(p)%s.LogFileBytes())} {
		if at, err := s.findRecord(from); err == nil {
			if s.cl.TimeFrom(int64(at)).Copied {
				return cmp.Or(s.copyTimes.of(at), s.LastStoreTime())
			}
			return s.cl.StoreTime(int64(at))
		}
	}
	return s.LastStoreTime()
}

// findRecord recognizes a record by the field that holds its own offset.
func (s *MessageStore) findRecord(from PhyOffset) (at PhyOffset, err error) {
	seg, ok := s.ReadLog(from, timeSearchBytes)
	if !ok {
		return 0, ErrNotFound
	}
	if seg.Owner != nil {
		defer seg.Owner.Release()
	}
	defer vfs.CatchFault(vfs.ArmFault(), &err)
	for rest := seg.Bytes; len(rest) >= codec.MinRecordBytes; rest, from = rest[1:], from+1 {
		if _, magic := codec.RecordSize(rest); magic != codec.MagicV1 && magic != codec.MagicV2 {
			continue
		}
		if own, _ := record.OffsetAndTime(rest); PhyOffset(own) == from {
			return from, nil
		}
	}
	return 0, ErrNotFound
}

// maxCopyTimes bounds copyTimes, whose older ones are thinned out.
const maxCopyTimes = 1024

// copyTimes remembers where this run has appended copies, once a second.
type copyTimes struct {
	mu   sync.Mutex
	list []copyTime // both fields ascend
}

type copyTime struct {
	at     PhyOffset
	millis int64
}

// note adds the end of the log, which is about to get copies.
func (c *copyTimes) note(end func() PhyOffset, millis int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	at := end()
	n := c.upTo(at - 1) // the others were cut off
	if n > 0 && millis < c.list[n-1].millis+1000 {
		return
	}
	if n == maxCopyTimes {
		for i := range n / 4 {
			c.list[i] = c.list[2*i]
		}
		n = n/4 + copy(c.list[n/4:], c.list[n/2:])
	}
	c.list = append(c.list[:n], copyTime{at, millis})
}

func (c *copyTimes) upTo(p PhyOffset) int {
	return sort.Search(len(c.list), func(i int) bool { return c.list[i].at > p })
}

// of returns the time of the copy at p, or 0 if this run has made none. Earlier copies count as its first.
func (c *copyTimes) of(p PhyOffset) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.list) == 0 {
		return 0
	}
	return c.list[max(c.upTo(p)-1, 0)].millis
}
