package store

import (
	"fmt"

	"skylark/internal/vfs"
)

// cut takes the entries of what is cut away. The caller holds writeMu.
func (t *consumeQueueTable) cut(p PhyOffset) error {
	if p < 0 {
		return t.destroy()
	}
	t.deleted.limitTo(p)
	minPhy := int64(t.cl.minOffset())
	for _, cq := range t.all() {
		if err := cq.truncateLive(int64(p)); err != nil {
			return err
		}
		cq.correctMin(minPhy)
		if saved := cq.saved.Load(); saved != nil && saved.maxOffset > cq.maxOffset.Load() {
			m := cq.mark()
			cq.saved.Store(&m)
		}
	}
	return nil
}

// truncateLive is truncate while the store runs: what lies behind the end becomes zero, and readers find fewer entries.
func (cq *consumeQueue) truncateLive(p int64) error {
	if cq.maxPhy.Load() <= p {
		return nil
	}
	cq.mfq.flushMu.Lock()
	defer cq.mfq.flushMu.Unlock()
	from, to := cq.firstStored(), cq.maxOffset.Load()
	end := cq.search(from, to, func(e cqEntry) bool {
		if e.isBlank() {
			return e.phyOffset >= p && e.phyOffset > 0
		}
		return e.end() > p
	})
	if end <= from && from == 0 {
		return cq.reset()
	}
	mf := cq.mfq.find(end * cq.unit)
	wrote := int64(0)
	if mf != nil {
		wrote = mf.wrotePosition.Load()
	}
	cq.readyTo = 0
	cq.ext.forget()
	if err := cq.truncate(p); err != nil || mf == nil {
		return err
	}
	return mf.zero(end*cq.unit-mf.fileFrom, wrote)
}

// overwrite writes to the files, because their mappings may be read-only. A reader that sees
// half of an entry takes it for damaged and waits for its turn to repair.
func (cq *consumeQueue) overwrite(patches []entryPatch) error {
	defer cq.renumber()
	if first := patches[0]; !first.entry.isBlank() { // it may have been taken for expired
		defer cq.minOffset.Store(min(cq.minOffset.Load(), first.index))
	}
	for len(patches) > 0 {
		mf := cq.mfq.find(patches[0].index * cq.unit)
		if mf == nil {
			return errStoreChanged
		}
		err := editFile(mf.fs, mf.path, func(f vfs.File) error {
			var b [batchEntryBytes]byte
			for ; len(patches) > 0 && mf.contains(patches[0].index*cq.unit); patches = patches[1:] {
				patches[0].entry.put(b[:])
				if _, err := f.WriteAt(b[:cq.unit], patches[0].index*cq.unit-mf.fileFrom); err != nil {
					return err
				}
			}
			return f.Truncate(mf.size) // in case the file has lost its end
		})
		if err != nil {
			return fmt.Errorf("store: repair %s: %w", mf.path, err)
		}
	}
	return nil
}
