package dledger

import (
	"encoding/binary"
	"fmt"
	"path/filepath"
	"strings"

	"skylark/config"
)

// section is a part of a file, made of rows of equal size that may refer to records.
type section struct {
	end      int64 // position in the file
	rowBytes int   // 0: there are no references
	offsetAt int   // position of the log offset in a row
	hasSize  bool  // the record's size follows the offset
}

// sectionsOf describes a file by its path in the store. The layouts are those of docs/internals/formats.md.
func sectionsOf(rel string, size int64, sc *config.MessageStoreConfig) ([]section, error) {
	top, _, _ := strings.Cut(rel, "/")
	name := filepath.Base(rel)
	_, numbered := offsetName(name)
	switch {
	case top == "consumequeue" && numbered:
		return []section{{size, 20, 0, true}}, nil
	case top == "batchconsumequeue" && numbered:
		return []section{{size, 46, 0, true}}, nil
	case top == "timerlog" && numbered:
		return []section{{size, 52, 28, true}}, nil
	case top == "index" && size > 0 && strings.Trim(name, "0123456789") == "":
		entries := 40 + 4*int64(sc.MaxHashSlotNum)
		if size != entries+20*int64(sc.MaxIndexNum) {
			return nil, fmt.Errorf("%s does not fit maxHashSlotNum=%d and maxIndexNum=%d; give the broker's file with -c",
				rel, sc.MaxHashSlotNum, sc.MaxIndexNum)
		}
		return []section{{end: 16}, {end: 32, rowBytes: 8}, {end: entries}, {size, 20, 4, false}}, nil
	}
	return []section{{end: size}}, nil
}

// patch makes whole rows of a section refer to the new places of their records.
func (c *converter) patch(rows []byte, s section) {
	be := binary.BigEndian
	for ; s.rowBytes > 0 && len(rows) >= s.rowBytes; rows = rows[s.rowBytes:] {
		ref := rows[s.offsetAt:]
		p := place{offset: int64(be.Uint64(ref))}
		if s.hasSize {
			p.size = int64(be.Uint32(ref[8:]))
		}
		p = c.translate(p)
		if be.PutUint64(ref, uint64(p.offset)); s.hasSize {
			be.PutUint32(ref[8:], uint32(p.size))
		}
	}
}
