package timer

import (
	"encoding/binary"
	"math"

	"skylark/codec"
	"skylark/internal/persist"
)

// A seal describes the timer's files as of a checkpoint, so that a start can tell whether they are intact. Java's formats
// have no checksums. The seal follows the mark in config/timercheck, and config/timercheck.copy repeats all three parts.
//
//	88  [56]byte  a copy of Java's numbers
//	144 uint64    digest
//	152 int64     oldest
//	160 int64     precision
//	168 int64     logFileSize
//	176 int64     1 = rebuild
//	184 int64     CRC-32 of the 96 bytes before it
type seal struct {
	present     bool
	digest      uint64          // the sum of the checksums of all units in the wheel
	oldest      codec.PhyOffset // no message in the wheel lies before it
	precision   int64           // ms
	logFileSize int64
	rebuild     bool // wheel and log do not belong to this checkpoint
}

const sealBytes = 104

func appendSeal(b []byte, c *Checkpoint, s seal) []byte {
	if !s.present {
		return append(b, make([]byte, sealBytes)...)
	}
	content, rebuild := c.Encode(), uint64(0)
	if s.rebuild {
		rebuild = 1
	}
	for _, n := range []uint64{s.digest, uint64(s.oldest), uint64(s.precision), uint64(s.logFileSize), rebuild} {
		content = binary.BigEndian.AppendUint64(content, n)
	}
	return append(b, persist.Suffix64.Wrap(content)...)
}

// parseSeal reads the seal of a checkpoint file. A missing or damaged seal is not present.
func parseSeal(file []byte) (Checkpoint, seal) {
	if len(file) < markEnd+sealBytes {
		return Checkpoint{}, seal{}
	}
	b, intact := persist.Suffix64.Open(file[markEnd:][:sealBytes])
	n := func(i int) int64 { return int64(binary.BigEndian.Uint64(b[checkpointBytes+8*i:])) }
	c, err := DecodeCheckpoint(b)
	if err != nil || !intact {
		return Checkpoint{}, seal{}
	}
	return c, seal{present: true, digest: uint64(n(0)), oldest: codec.PhyOffset(n(1)), precision: n(2), logFileSize: n(3),
		rebuild: n(4) == 1}
}

// succeeds reports whether c looks like a checkpoint that a Java broker wrote over old, rather than like damage to it.
// Java renews the data version whenever the read time moves.
func (c *Checkpoint) succeeds(old *Checkpoint) bool {
	const day = 24 * 60 * 60 * 1000
	written := c.DataVersion.Timestamp
	return c.plausible() && c.LastReadTimeMs > old.LastReadTimeMs && written > old.DataVersion.Timestamp &&
		c.DataVersion.Counter != old.DataVersion.Counter && c.LastReadTimeMs <= written+day
}

// plausible reports whether the numbers are in their ranges.
func (c *Checkpoint) plausible() bool {
	const year2500 = 16_725_225_600_000
	return c.LastReadTimeMs >= 0 && c.LastReadTimeMs < year2500 && c.DataVersion.Timestamp < year2500 &&
		c.LastTimerLogFlushPos >= 0 && c.LastTimerQueueOffset >= 0
}

// checksum hashes the fields of a unit. Every step is a bijection, so a change of one field always changes the result.
func (u *unit) checksum() (sum uint64) {
	for _, n := range [...]int64{u.prev, int64(u.magic), u.enqueue, u.due, int64(u.phy), int64(u.size), int64(u.hash)} {
		sum = (sum ^ uint64(n)) * 0x9E3779B97F4A7C15
		sum ^= sum >> 32
	}
	return sum
}

// sealWheel describes the wheel as it is. The caller holds mu.
func (s *TimerMessageStore) sealWheel() seal {
	out := seal{present: true, oldest: math.MaxInt64, precision: s.precision, logFileSize: s.o.MappedFileSizeTimerLog}
	s.wheel.each(func(_ int64, sl slot) {
		out.digest += sl.sum
		out.oldest = min(out.oldest, sl.oldest)
	})
	return out
}

// rebuildSeal makes the next start rebuild the wheel from the messages at or after oldest.
func (s *TimerMessageStore) rebuildSeal(oldest codec.PhyOffset) seal {
	return seal{present: true, oldest: oldest, precision: s.precision, logFileSize: s.o.MappedFileSizeTimerLog, rebuild: true}
}
