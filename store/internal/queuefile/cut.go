package queuefile

import (
	"fmt"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
	"skylark/store/internal/queue"
)

// Cut takes the entries of what is cut away. The caller holds writeMu.
func (t *Table) Cut(p codec.PhyOffset) error {
	if p < 0 {
		return t.destroy()
	}
	t.deleted.limitTo(p)
	minPhy := int64(t.cl.MinOffset())
	for _, cq := range t.All() {
		if err := cq.TruncateLive(int64(p)); err != nil {
			return err
		}
		cq.correctMin(minPhy)
		if saved := cq.saved.Load(); saved != nil && saved.MaxOffset > cq.MaxOffset.Load() {
			m := cq.mark()
			cq.saved.Store(&m)
		}
	}
	return nil
}

// TruncateLive is truncate while the store runs: what lies behind the end becomes zero, and readers find fewer entries.
func (cq *Queue) TruncateLive(p int64) error {
	if cq.MaxPhy.Load() <= p {
		return nil
	}
	cq.Files.FlushMu.Lock()
	defer cq.Files.FlushMu.Unlock()
	from, to := cq.firstStored(), cq.MaxOffset.Load()
	end := cq.search(from, to, func(e queue.Ref) bool {
		if e.IsBlank() {
			return e.PhyOffset >= p && e.PhyOffset > 0
		}
		return e.End() > p
	})
	if end <= from && from == 0 {
		return cq.reset()
	}
	mf := cq.Files.Find(end * cq.unit)
	wrote := int64(0)
	if mf != nil {
		wrote = mf.WrotePosition.Load()
	}
	cq.readyTo = 0
	cq.Ext.forget()
	if err := cq.truncate(p); err != nil || mf == nil {
		return err
	}
	return mf.Zero(end*cq.unit-mf.FileFrom, wrote)
}

// Overwrite writes to the files, because their mappings may be read-only. A reader that sees
// half of an entry takes it for damaged and waits for its turn to repair.
func (cq *Queue) Overwrite(patches []queue.Patch) error {
	defer cq.renumber()
	if first := patches[0]; !first.Entry.IsBlank() { // it may have been taken for expired
		defer cq.MinOffset.Store(min(cq.MinOffset.Load(), first.Index))
	}
	for len(patches) > 0 {
		mf := cq.Files.Find(patches[0].Index * cq.unit)
		if mf == nil {
			return base.ErrStoreChanged
		}
		err := mapped.EditFile(mf.FS, mf.Path, func(f vfs.File) error {
			var b [queue.EntryBytes]byte
			for ; len(patches) > 0 && mf.Contains(patches[0].Index*cq.unit); patches = patches[1:] {
				patches[0].Entry.Put(b[:])
				if _, err := f.WriteAt(b[:cq.unit], patches[0].Index*cq.unit-mf.FileFrom); err != nil {
					return err
				}
			}
			return f.Truncate(mf.Size) // in case the file has lost its end
		})
		if err != nil {
			return fmt.Errorf("store: repair %s: %w", mf.Path, err)
		}
	}
	return nil
}
