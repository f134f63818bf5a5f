package vfs

import (
	"maps"
	"slices"
	"syscall"
)

// FailSyncs has File.Sync and Mapping.Sync fail with what fail returns for the file's name; nil ends it.
//
// A failure acts as on Linux: the dirty pages become clean without reaching the disk. Reads still see them, the next
// sync succeeds, and a power cut brings the old bytes back. Such a page is written back only after a WriteAt to it, or a
// store into a mapping that changes it.
func (m *MemFS) FailSyncs(fail func(name string) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.failSync = fail
}

// syncFault is the injected failure, if any, of a sync of [off, off+n).
func (m *MemFS) syncFault(name string, d *memData, off, n int64) error {
	m.mu.Lock()
	fail := m.failSync
	m.mu.Unlock()
	if fail == nil {
		return nil
	}
	err := fail(name)
	if err == nil {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.unwritten == nil {
		d.unwritten = make(map[int64]*memPage)
	}
	for number := off / PageSize; number < pagesIn(min(off+n, d.size)); number++ {
		if page := d.cached(number); page != *pageOf(d.durable, number) {
			d.unwritten[number] = new(page)
		}
	}
	return memError("sync", name, err)
}

// cached is a page of the volatile image. The caller holds mu.
func (d *memData) cached(number int64) (page memPage) {
	d.peek(page[:], number*PageSize)
	return page
}

// countsAsClean tells whether a page is unchanged since its write-back failed. The caller holds mu.
func (d *memData) countsAsClean(number int64) bool {
	page := d.unwritten[number]
	return page != nil && *page == d.cached(number)
}

// dirty has the pages of [off, end) written by the next sync. The caller holds mu.
func (d *memData) dirty(off, end int64) {
	maps.DeleteFunc(d.unwritten, func(number int64, _ *memPage) bool {
		return number >= off/PageSize && number < pagesIn(end)
	})
}

// KillClone returns a new MemFS as kill -9 leaves this one: everything is visible, and content that was not synced can
// still be lost to a later CrashClone. Names become durable. The rule of CrashClone about stores into mappings holds.
func (m *MemFS) KillClone() *MemFS {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.clone(&crash{loss: loseNone, keepCache: true})
}

// copyDurable gives a clone the durable image of d. The caller holds mu.
func (d *memData) copyDurable(to *memData) {
	to.durable, to.durableSize, to.lowSize = slices.Clone(d.durable), d.durableSize, d.lowSize
	to.unwritten = maps.Clone(d.unwritten)
}

func (m *MemFS) dataOf(name string) (*memData, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	node, err := m.lookup(name)
	if err != nil {
		return nil, err
	} else if node.isDir() {
		return nil, syscall.EISDIR
	}
	return node.data, nil
}

// Spoil has each ReadAt that touches the pages at some positions of a file fail with EIO, as bad sectors would. It replaces
// the last call for that file. Mappings and clones do not have the fault.
func (m *MemFS) Spoil(name string, positions ...int64) error {
	d, err := m.dataOf(name)
	if err != nil {
		return memError("spoil", name, err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.spoiled = positions
	return nil
}

func (d *memData) spoiledIn(off, end int64) bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return slices.ContainsFunc(d.spoiled, func(at int64) bool { return at >= off-off%PageSize && at < roundUp(end) })
}

// Corrupt lets change edit up to n bytes of a file, in the cache and on the disk, as a failing medium would.
func (m *MemFS) Corrupt(name string, off, n int64, change func(b []byte)) error {
	d, err := m.dataOf(name)
	if err != nil {
		return memError("corrupt", name, err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if n = min(n, d.size-off); off < 0 || n <= 0 {
		return memError("corrupt", name, syscall.EINVAL)
	}
	b := make([]byte, n)
	d.peek(b, off)
	change(b)
	d.poke(b, off)
	d.persist(off, n)
	return nil
}
