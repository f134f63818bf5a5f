package store

import (
	"errors"
	"slices"
)

// newAudit makes an audit of what is indexed now.
func (x *indexService) newAudit() *indexAudit {
	x.mu.RLock()
	defer x.mu.RUnlock()
	if !x.o.MessageIndexEnable || x.dropFrom.Load() != nil {
		return &indexAudit{}
	}
	return &indexAudit{files: slices.Clone(x.files), writer: x.mu.RLocker(), to: x.indexedTo}
}

// rebuildFrom has the service delete the file of a path and the later ones, and index their records again.
func (x *indexService) rebuildFrom(path string) {
	x.dropFrom.Store(&path)
	x.wake()
}

// dropDamaged does what rebuildFrom asked for; the service calls it between two batches.
func (x *indexService) dropDamaged() {
	from := x.dropFrom.Load()
	if from == nil {
		return
	}
	defer x.dropFrom.CompareAndSwap(from, nil)
	x.ioMu.Lock()
	defer x.ioMu.Unlock()
	x.mu.Lock()
	defer x.mu.Unlock()
	var err error
	n := len(x.files)
	for ; n > 0 && x.files[n-1].path >= *from; n-- {
		err = errors.Join(err, x.files[n-1].destroy())
	}
	if err = errors.Join(err, syncDirs(x.fs, x.dir)); err != nil {
		x.log.Error("damaged index files not deleted", "err", err)
	}
	x.files = slices.Clone(x.files[:n])
	at := x.cl.minOffset()
	if n > 0 {
		at = max(at, min(x.indexedTo, PhyOffset(x.files[n-1].header.endPhyOffset)))
	}
	x.walker.release()
	x.walker = x.cl.walkFrom(at)
	x.indexedTo, x.savedMarks = at, x.lastMark()
	x.position.Store(int64(at))
	x.savedTo.Store(int64(at))
}

// cut takes the index back to p before its next batch. Entries of what was cut stay; a query looks whether the record has
// the key.
func (x *indexService) cut(p PhyOffset) {
	x.cutTo.Store(int64(p) + 1)
	x.wake()
}

// rewind does what cut asked for; the service calls it between two batches.
func (x *indexService) rewind() {
	p := PhyOffset(x.cutTo.Swap(0)) - 1
	if p < 0 {
		return
	}
	x.walker.release() // the file at p is another one now, even for a walk that has not come to p
	if x.walker.at <= p {
		return
	}
	x.walker.seek(p)
	x.mu.Lock()
	x.indexedTo = p
	x.mu.Unlock()
	x.position.Store(int64(p))
}
