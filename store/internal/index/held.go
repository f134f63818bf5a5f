package index

import (
	"bytes"
	"slices"

	"skylark/internal/vfs"
)

// Keys touch the slots at random, so within seconds all 20 MB of them are dirty. The kernel writes them twice a minute,
// and with SYNC_FLUSH every send waits for that. Nothing needs them on the disk, because a recovery makes the slots anew
// from the entries. So with SYNC_FLUSH the changed pages of header and slots are held in memory until the file is full or
// the store stops. The file is marked as torn meanwhile.

// hold begins that, if it is wanted. It touches the mapping.
func (f *indexFile) hold() {
	if !f.holds || f.held != nil {
		return
	}
	held := make([][]byte, (f.entriesAt()+vfs.PageSize-1)/vfs.PageSize)
	held[0] = bytes.Clone(f.mappedPage(0))
	f.markTorn()
	f.held = held
}

func (f *indexFile) mappedPage(i int64) []byte {
	return f.mapping.Bytes()[i*vfs.PageSize : min((i+1)*vfs.PageSize, f.entriesAt())]
}

// writable returns the header or the slot at a position. It touches the mapping.
func (f *indexFile) writable(at int64) []byte {
	if f.held == nil {
		return f.mapping.Bytes()[at:]
	}
	i := at / vfs.PageSize
	if f.held[i] == nil {
		f.held[i] = bytes.Clone(f.mappedPage(i))
	}
	return f.held[i][at%vfs.PageSize:]
}

// overlay brings bytes of header and slots up to date, which were read from the file at a position.
func (f *indexFile) overlay(b []byte, at int64) []byte {
	for pos := at; f.held != nil && pos < at+int64(len(b)); pos += vfs.PageSize - pos%vfs.PageSize {
		if page := f.held[pos/vfs.PageSize]; page != nil {
			copy(b[pos-at:], page[pos%vfs.PageSize:])
		}
	}
	return b
}

// writeHeld puts the held pages into the file, the header last. No key may follow.
func (x *Service) writeHeld(f *indexFile) (err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	defer vfs.CatchFault(vfs.ArmFault(), &err)
	for i, page := range slices.Backward(f.held) {
		if i > 0 {
			copy(f.mappedPage(int64(i)), page)
		} else {
			copy(f.mappedPage(0)[IndexHeaderBytes:], page[IndexHeaderBytes:])
			f.header.put(f.mapping.Bytes())
		}
	}
	return nil
}
