package store

import (
	"errors"

	"skylark/codec"
	"skylark/store/internal/record"
)

// seals reports whether the record of m gets a checksum of all its bytes. A message that arrives with one
// gets a new one even with the keys off: the old one would make the record look damaged once they are on.
func (s *MessageStore) seals(m *codec.Message) bool {
	return s.o.AppendPropCRC || m.Topic == codec.StateTopic || record.ClaimsChecksum(m.Properties)
}

// encode appends the record of m to dst, and reports whether it ends in a placeholder for the checksum.
func (s *MessageStore) encode(dst []byte, m *codec.Message) (_ []byte, seal bool, err error) {
	if !s.seals(m) {
		dst, err = codec.AppendRecord(dst, m)
		return dst, false, err
	}
	dst, err = record.AppendUnsealed(dst, m)
	if !errors.Is(err, codec.ErrPropertiesTooLong) || m.Topic == codec.StateTopic {
		return dst, true, err
	}
	// There is no room. A message with a store time was read from the log, so its sender has been answered and a
	// refusal would lose it. It goes without a checksum, as does any message while the keys are off.
	bare := *m
	bare.Properties = record.WithoutChecksum(m.Properties)
	if s.o.AppendPropCRC && (m.StoreTimestamp == 0 || record.ClaimsChecksum(bare.Properties)) {
		return dst, false, err
	}
	dst, err = codec.AppendRecord(dst, &bare)
	return dst, false, err
}
