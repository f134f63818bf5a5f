package record

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"skylark/codec"
	"skylark/internal/recmark"
	"skylark/store/internal/base"
)

// A record may end in a checksum of all its earlier bytes (Java enabledAppendPropCRC). It is the last
// property:
//
//	__CRC32# \x01 dddddddddd \x02
//
// The ten digits are the CRC-32 without its sign bit, lowest digit first. Such a record is called sealed. The
// checksum covers the offsets and the store time, so a record is encoded with a placeholder and sealed under
// the put lock.
const (
	checksumName = codec.PropCRC32 + "\x01"
	placeholder  = checksumName + "0000000000\x02"
	// ChecksumBytes is what the checksum adds to the properties.
	ChecksumBytes = len(placeholder)
)

// ClaimsChecksum reports whether properties end in a checksum or in what damage has left of one: a name with
// one changed byte, or zeros that reach further into the name.
func ClaimsChecksum(props []byte) bool {
	if len(props) < ChecksumBytes {
		return false
	}
	end := props[len(props)-ChecksumBytes:]
	if end[0] != checksumName[0] && end[1] != checksumName[1] && end[ChecksumBytes-1] != 0 {
		return false
	}
	return resembles(end[:len(checksumName)], checksumName) ||
		len(bytes.TrimRight(end, "\x00")) < len(checksumName)
}

// resembles reports whether b is name with at most one changed byte.
func resembles(b []byte, name string) bool {
	if len(b) != len(name) {
		return false
	}
	wrong := 0
	for i := range b {
		if b[i] != name[i] {
			wrong++
		}
	}
	return wrong <= 1
}

// WithoutChecksum removes the checksum that a message got when it was stored before. It leaves props alone.
func WithoutChecksum(props []byte) []byte {
	return DropProperty(props, []byte(checksumName), codec.PropCRC32)
}

// AppendUnsealed is codec.AppendRecord with a placeholder for Seal in place of any earlier checksum.
func AppendUnsealed(dst []byte, m *codec.Message) ([]byte, error) {
	one := *m
	one.Properties = WithoutChecksum(m.Properties)
	n, added := len(one.Properties), "\x02"+placeholder
	if n == 0 || one.Properties[n-1] == codec.PropValueSeparator {
		added = placeholder
	}
	if n+len(added) > codec.MaxPropertiesBytes {
		return dst, fmt.Errorf("%w: %d bytes with the checksum, at most %d", codec.ErrPropertiesTooLong,
			n+len(added), codec.MaxPropertiesBytes)
	}
	start := len(dst)
	dst, err := codec.AppendRecord(dst, &one)
	if err != nil {
		return dst, err
	}
	binary.BigEndian.PutUint16(dst[len(dst)-n-2:], uint16(n+len(added)))
	dst = append(dst, added...)
	binary.BigEndian.PutUint32(dst[start:], uint32(len(dst)-start))
	return dst, nil
}

// checksumOf returns the bytes in which a sealed record ends.
func checksumOf(rec []byte) (end [ChecksumBytes]byte) {
	copy(end[:], placeholder)
	for i, sum := len(checksumName), codec.BodyCRC(rec[:len(rec)-ChecksumBytes]); sum > 0; i, sum = i+1, sum/10 {
		end[i] = '0' + byte(sum%10)
	}
	return end
}

// Seal writes the checksum into a finished record that has room for it.
func Seal(rec []byte) {
	end := checksumOf(rec)
	copy(rec[len(rec)-ChecksumBytes:], end[:])
}

// IsSealed reports whether rec, which was parsed from the start of b, ends in the right checksum.
func IsSealed(rec *codec.Record, b []byte) bool {
	return hasChecksum(rec.Properties) && matches(b[:rec.TotalSize])
}

func hasChecksum(props []byte) bool {
	return len(props) >= ChecksumBytes && bytes.HasPrefix(props[len(props)-ChecksumBytes:], []byte(checksumName))
}

func matches(rec []byte) bool {
	end := checksumOf(rec)
	return bytes.Equal(rec[len(rec)-ChecksumBytes:], end[:])
}

// CheckCopy verifies the copy that d was read from, at the start of b. If its checksum is wrong, its topic and queue may be
// too, so d becomes a loss without a place.
func (d *Dispatch) CheckCopy(b []byte) {
	if hasChecksum(d.Properties) && !matches(b[:d.Size]) {
		*d = Dispatch{Topic: []byte(unknownTopic), PhyOffset: d.PhyOffset, Size: d.Size, Copied: true,
			SysFlag: codec.SysFlagTransactionRollback}
	}
}

// Check says how much of a record Parse verifies. Each level includes the ones before it.
type Check uint8

const (
	CheckLengths Check = iota
	CheckState         // the whole of a state record, which must be sealed
	CheckBody          // the body of any record, and the whole of a sealed copy
	CheckWhole         // the whole of any record that claims a checksum
)

// CheckOf is the level that the settings ask for.
func CheckOf(o *base.Settings) Check {
	if !o.CheckCRCOnRecover {
		return CheckState
	}
	return FullCheck(o)
}

// FullCheck is CheckOf for a caller that verifies even without CheckCRCOnRecover.
func FullCheck(o *base.Settings) Check {
	if o.ForceVerifyPropCRC {
		return CheckWhole
	}
	return CheckBody
}

var errChecksum = fmt.Errorf("%w: the checksum of the whole record does not match", codec.ErrCorrupt)

// Parse is codec.ParseRecord with a level of verification.
//
// With forceVerifyPropCRC, Java cuts the log at the first record without a checksum. Here such a record has
// its body verified, so that turning the key on does not destroy what was stored before.
func Parse(b []byte, check Check) (codec.Record, error) {
	rec, err := codec.ParseRecord(b, check == CheckBody)
	if err != nil || check == CheckLengths {
		return rec, err
	}
	switch {
	case string(rec.Topic) == codec.StateTopic && !IsTombstone(&rec),
		check == CheckBody && recmark.Of(&rec).IsCopy() && hasChecksum(rec.Properties),
		(check == CheckWhole || resembles(rec.Topic, codec.StateTopic)) && ClaimsChecksum(rec.Properties):
		if !IsSealed(&rec, b) {
			return codec.Record{}, errChecksum
		}
	case check == CheckWhole:
		return codec.ParseRecord(b, true)
	}
	return rec, nil
}
