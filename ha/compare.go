package ha

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store"
)

// Positions in a record.
const (
	recordPhyOffsetAt = 28
	recordSysFlagAt   = 36
	recordBornAt      = 40 // the born timestamp, then the born host and the store timestamp
	recordBornHostAt  = 48
	// recordHeadBytes reach past the store timestamp, also with an IPv6 born host. Every record is longer.
	recordHeadBytes = 76
)

type recordHead [recordHeadBytes]byte

// mismatch is a record of the slave in whose place the master has other bytes. The two heads decide whether the logs have
// diverged or one copy is damaged. Cutting the log for damage would destroy the only good copy.
type mismatch struct {
	start, end  store.PhyOffset
	at          store.PhyOffset // the first byte that differs
	own, master recordHead
}

// isMessageAt reports whether h begins a message at p. The filler that the store writes over a lost record is none.
func (h *recordHead) isMessageAt(p store.PhyOffset) bool {
	size, magic := codec.RecordSize(h[:])
	filler := int32(binary.BigEndian.Uint32(h[recordSysFlagAt:])) == codec.SysFlagTransactionRollback &&
		binary.BigEndian.Uint64(h[recordBornHostAt:]) == 0
	return (magic == codec.MagicV1 || magic == codec.MagicV2) && size >= codec.MinRecordBytes && !filler &&
		store.PhyOffset(binary.BigEndian.Uint64(h[recordPhyOffsetAt:])) == p
}

// diverged reports whether the master has another record in this place, and not a damaged copy of the same one.
func (m *mismatch) diverged() bool {
	if _, magic := codec.RecordSize(m.master[:]); magic == codec.MagicBlank {
		return true
	}
	if bytes.HasPrefix(m.own[:], bytes.TrimRight(m.master[:], "\x00")) { // a zeroed page begins inside the head
		return false
	}
	changed := 0
	for i := range recordBornAt {
		if m.own[i] != m.master[i] {
			changed++
		}
	}
	return m.master.isMessageAt(m.start) && (changed > 1 || !bytes.Equal(m.own[recordBornAt:], m.master[recordBornAt:]))
}

// compare takes a piece that the log has already, and returns how much of it was used.
func (f *follower) compare(b []byte) (n int, err error) {
	if f.check < f.mismatch.end {
		return f.passMismatch(b)
	}
	defer vfs.CatchFault(vfs.ArmFault(), &err)
	seg, ok := f.log.ReadLog(f.check, min(len(b), int(f.checkTo-f.check)))
	if !ok {
		return 0, fmt.Errorf("ha: the slave's log has nothing at %d any more", f.check)
	}
	defer seg.Owner.Release()
	for n < len(seg.Bytes) && seg.Bytes[n] == b[n] {
		n++
	}
	p := f.check + store.PhyOffset(n)
	if n < len(seg.Bytes) {
		if err := f.beginMismatch(p); err != nil {
			return 0, err
		}
	}
	f.check = p
	return n, nil
}

// beginMismatch notes the record around p, or takes the logs for diverged if that record cannot be judged.
func (f *follower) beginMismatch(p store.PhyOffset) error {
	m := mismatch{start: f.mismatch.end, at: p}
	if m.start == 0 || p-m.start >= codec.BlankRecordBytes { // a run of damaged records needs no search for each
		var err error
		if m.start, err = f.log.RecordStart(p); err != nil {
			return err
		}
	}
	if seg, ok := f.log.ReadLog(m.start, recordHeadBytes); ok {
		defer seg.Owner.Release()
		copy(m.own[:], seg.Bytes)
	}
	size, _ := codec.RecordSize(m.own[:])
	m.end, m.master = m.start+store.PhyOffset(size), m.own
	if !m.own.isMessageAt(m.start) || m.end <= p || m.end > f.checkTo || m.end == f.checkTo && !f.parses(m.start, size) {
		return f.differs(p)
	}
	if !f.isCommonBoundary(m.start) {
		if f.from > f.lowest {
			return f.widen(fmt.Sprintf("the master's log differs at %d", p))
		}
		return f.differs(p)
	}
	f.mismatch = m
	return nil
}

// parses reports whether the lengths of a record add up. If those of the last one do not, it may end inside the master's.
func (f *follower) parses(start store.PhyOffset, size int) bool {
	seg, ok := f.log.ReadLog(start, size)
	if !ok {
		return false
	}
	defer seg.Owner.Release()
	_, err := codec.ParseRecord(seg.Bytes, false)
	return err == nil
}

// isCommonBoundary reports whether a record begins at start in the master's log too, and its head is compared: the
// comparison began where either log or the master's first epoch begins, or has passed a whole record.
func (f *follower) isCommonBoundary(start store.PhyOffset) bool {
	if f.mismatch.end > 0 || f.from <= max(f.log.MinPhyOffset(), 1) || start == f.from && start == f.lowest {
		return true
	}
	previous, err := f.log.RecordStart(start - 1)
	return err == nil && previous >= f.from
}

// passMismatch takes the master's bytes in the place of the mismatched record.
func (f *follower) passMismatch(b []byte) (int, error) {
	m := &f.mismatch
	n, pos := min(len(b), int(m.end-f.check)), int(f.check-m.start)
	if pos < recordHeadBytes {
		copy(m.master[pos:], b)
		if pos+n >= recordHeadBytes && m.diverged() {
			return 0, f.differs(m.at)
		}
	}
	if f.check += store.PhyOffset(n); f.check == m.end {
		f.slog.Error("a record is damaged on the master or here; this copy is kept", "phyOffset", m.start)
	}
	return n, nil
}
