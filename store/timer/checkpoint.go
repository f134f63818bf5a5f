package timer

import (
	"encoding/binary"
	"fmt"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/persist"
	"skylark/internal/vfs"
)

// Checkpoint is config/timercheck (Java TimerCheckpoint), seven int64 in a file of 4096 bytes; also the answer to
// GET_TIMER_CHECK_POINT (60).
type Checkpoint struct {
	// LastReadTimeMs: everything due before it has been delivered.
	LastReadTimeMs int64
	// LastTimerLogFlushPos: up to here the TimerLog and the wheel are durable.
	LastTimerLogFlushPos int64
	// LastTimerQueueOffset: the messages of the timer topic before it are in the TimerLog, or delivered.
	LastTimerQueueOffset int64
	// MasterTimerQueueOffset is the same on the master.
	MasterTimerQueueOffset int64
	DataVersion            body.DataVersion
}

const (
	checkpointBytes = 56
	// checkpointFileBytes is the page that Java maps.
	checkpointFileBytes = 4096
)

// Encode is the form on the wire and at the start of the file.
func (c *Checkpoint) Encode() []byte {
	b := make([]byte, 0, checkpointBytes)
	for _, n := range []int64{c.LastReadTimeMs, c.LastTimerLogFlushPos, c.LastTimerQueueOffset, c.MasterTimerQueueOffset,
		c.DataVersion.StateVersion, c.DataVersion.Timestamp, c.DataVersion.Counter} {
		b = binary.BigEndian.AppendUint64(b, uint64(n))
	}
	return b
}

// DecodeCheckpoint reads what Encode wrote; slaves of the 5.0 line leave the data version out.
func DecodeCheckpoint(b []byte) (c Checkpoint, err error) {
	if len(b) < 32 {
		return c, fmt.Errorf("timer: checkpoint has %d bytes, at least 32 are needed", len(b))
	}
	n := func(i int) int64 { return int64(binary.BigEndian.Uint64(b[i*8:])) }
	c = Checkpoint{LastReadTimeMs: n(0), LastTimerLogFlushPos: n(1), LastTimerQueueOffset: n(2),
		MasterTimerQueueOffset: n(3)}
	if len(b) >= checkpointBytes {
		c.DataVersion = body.DataVersion{StateVersion: n(4), Timestamp: n(5), Counter: n(6)}
	}
	return c, nil
}

// mark is ours, behind Java's numbers, which Java leaves alone:
//
//	56 int64  "SKYTIMER"
//	64 int64  end of the CommitLog before anything was delivered that Java's numbers do not tell
//	72 int64  1 = nothing was
//	80 int64  CRC-32 of the 80 bytes before it: once Java has written its numbers the mark does not count
type mark struct {
	phy   codec.PhyOffset
	quiet bool
	valid bool
	seal  seal
}

const (
	markMagic = uint64(0x534B5954494D4552)
	markEnd   = 88
)

// checkpointFile is the file; made at the first write. Its copy needs no sync: an older checkpoint only repeats messages.
type checkpointFile struct{ persist.InPlace[[]byte] }

func newCheckpointFile(fsys vfs.FS, name string) *checkpointFile {
	cf := new(checkpointFile)
	cf.FS, cf.Path, cf.Size = fsys, name, checkpointFileBytes
	cf.Parse = func(b []byte) ([]byte, error) { return b, nil } // load judges numbers, mark and seal separately
	return cf
}

// load reads the file. If Java's numbers are damaged, those of the seal or of the second copy count. A checkpoint that is
// missing or damaged in all three places is zero. A bad sector counts as damage only if the second copy is intact.
func (cf *checkpointFile) load() (c Checkpoint, m mark, damaged bool, err error) {
	file := cf.Read(persist.Main)
	if file.Missing() {
		return c, m, false, nil
	}
	b := file.Value
	if c, err = DecodeCheckpoint(b); err != nil || len(b) < checkpointBytes || !c.plausible() {
		c = Checkpoint{}
	}
	m = parseMark(b)
	sealed, sl := parseSeal(b)
	if !sl.present {
		b = cf.Read(persist.Copy).Value
		sealed, sl = parseSeal(b)
	}
	if file.Err != nil && !(sl.present && badSector(file.Err)) {
		return c, m, false, fmt.Errorf("timer: %w", file.Err)
	}
	if !sl.present || c != sealed && (m.valid || c.succeeds(&sealed)) {
		return c, m, false, nil // written by a broker that knows no seals
	}
	if copied := parseMark(b); !m.valid && !copied.quiet { // the copy may be older, so it cannot say that nothing followed
		m = copied
	}
	m.seal = sl
	return sealed, m, c != sealed, nil
}

func parseMark(b []byte) mark {
	be := binary.BigEndian
	_, intact := persist.Suffix64.Open(b[:min(len(b), markEnd)])
	if len(b) < markEnd || be.Uint64(b[56:]) != markMagic || !intact {
		return mark{}
	}
	return mark{phy: codec.PhyOffset(be.Uint64(b[64:])), quiet: be.Uint64(b[72:]) == 1, valid: true}
}

// write stores the checkpoint; Sync makes it durable.
func (cf *checkpointFile) write(c *Checkpoint, m mark) error {
	b := c.Encode()
	be := binary.BigEndian
	b = be.AppendUint64(b, markMagic)
	b = be.AppendUint64(b, uint64(m.phy))
	quiet := uint64(0)
	if m.quiet {
		quiet = 1
	}
	b = be.AppendUint64(b, quiet)
	return cf.Overwrite(appendSeal(persist.Suffix64.Wrap(b), c, m.seal))
}
