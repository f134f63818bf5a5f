package ops

import (
	"cmp"
	"encoding/base64"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"skylark/codec"
	"skylark/internal/shared/search"
)

const (
	// previewBytes is the part of a body that lists show.
	previewBytes = 4096
	// measuredBytes is how far a list inflates a body to learn its size.
	measuredBytes = 4 << 20
)

// Message is a stored message.
type Message struct {
	Stored   time.Time `json:"stored"`
	ID       string    `json:"id"`
	OffsetID string    `json:"offsetId" table:"detail"`
	// Home is the topic that a delayed or half message is meant for, and otherwise Topic, where the record is.
	Home  string `json:"topic" table:"detail"`
	Topic string `json:"storedIn" table:"-"`
	// Held says why the two differ.
	Held     string            `json:"held,omitempty" table:"detail"`
	Due      time.Time         `json:"due,omitzero" table:"detail"`
	Broker   string            `json:"broker"`
	Queue    int32             `json:"queue"`
	Offset   codec.QueueOffset `json:"offset"`
	Tag      string            `json:"tag"`
	Keys     string            `json:"keys"`
	Born     time.Time         `json:"born" table:"detail"`
	Producer string            `json:"producer" table:"detail"`
	Retries  int32             `json:"retries" table:"detail"`
	// Size counts the body after decompression, in a list up to measuredBytes. Encoding is "base64" if the body is not UTF-8.
	Size       int               `json:"size" table:"detail"`
	Encoding   string            `json:"encoding,omitempty" table:"detail"`
	Truncated  bool              `json:"truncated,omitempty" table:"detail"`
	Properties map[string]string `json:"properties" table:"detail"`
	Body       string            `json:"body"`
	Flag       int32             `json:"flag,omitempty" table:"-"`
	// Compressed says that the producer compressed the body. If Body still is compressed, Packed has the record's flags.
	Compressed bool  `json:"compressed,omitempty" table:"-"`
	Packed     int32 `json:"packed,omitempty" table:"-"`

	At Broker `json:"-"`
	// Record has the fixed fields, and for a message that was read whole also the stored bytes.
	Record codec.Record `json:"-"`
}

// Bytes returns the decompressed body, as far as Body has it.
func (m *Message) Bytes() []byte {
	if m.Encoding == "" {
		return []byte(m.Body)
	}
	data, _ := base64.StdEncoding.DecodeString(m.Body) // as encoded below
	return data
}

// Extent says how much of a message is kept.
type Extent bool

// The extents.
const (
	Preview Extent = false
	Whole   Extent = true
)

func (s *Session) messageOf(b Broker, rec *codec.Record, extent Extent) *Message {
	props := codec.ParseProperties(rec.Properties)
	m := &Message{At: b, Record: *rec, Broker: b.Name, Topic: string(rec.Topic), Queue: rec.QueueID, Offset: rec.QueueOffset,
		OffsetID: string(codec.AppendOffsetMsgID(nil, rec.StoreHost, rec.PhyOffset)), Properties: props,
		Tag: props[codec.PropTags], Keys: props[codec.PropKeys], Retries: rec.ReconsumeTimes, Producer: rec.BornHost.String(),
		Stored: fromMillis(rec.StoreTimestamp), Born: fromMillis(rec.BornTimestamp)}
	m.ID = cmp.Or(props[codec.PropUniqKey], m.OffsetID)
	m.Home, m.Flag, m.Compressed = m.Topic, rec.Flag, codec.CompressionOf(rec.SysFlag) != 0
	if m.Held = heldAs[m.Topic]; m.Held != "" {
		m.Home = cmp.Or(props[codec.PropRealTopic], m.Topic)
	}
	if due, err := strconv.ParseInt(props[codec.PropTimerOutMs], 10, 64); err == nil && fromMillis(due).Year() < 9999 {
		m.Due = fromMillis(max(due, 0))
	}
	if err := m.setBody(rec, extent); err != nil {
		s.warnf("message %s is shown as stored: %v", m.OffsetID, err)
		m.Packed = rec.SysFlag & compressionFlags
		_ = m.setBody(&codec.Record{Body: rec.Body}, extent) // nothing to inflate
	}
	if extent == Preview {
		m.Record.Body, m.Record.Topic, m.Record.Properties = nil, nil, nil // they would keep the whole response in memory
	}
	return m
}

var heldAs = map[string]string{codec.TimerTopic: "delayed", codec.ScheduleTopic: "delayed",
	codec.HalfTopic: "half message", codec.TransCheckMaxTimeTopic: "given up"}

func (m *Message) setBody(rec *codec.Record, extent Extent) (err error) {
	var data []byte
	if extent == Whole {
		data, err = codec.DecompressBody(rec.Body, rec.SysFlag, codec.MaxDecompressedBytes)
		m.Size = len(data)
	} else {
		data, m.Size, err = search.Head(rec, previewBytes, measuredBytes)
	}
	if err != nil {
		return err
	}
	m.Truncated = m.Size > len(data)
	text := data
	for m.Truncated && len(data)-len(text) < utf8.UTFMax-1 && !utf8.Valid(text) { // the cut may split a character
		text = text[:len(text)-1]
	}
	if utf8.Valid(text) {
		m.Body = string(text)
	} else {
		m.Body, m.Encoding = base64.StdEncoding.EncodeToString(data), "base64"
	}
	return nil
}

// Binary reports whether the body is better shown as hex. Protobuf and the like are often valid UTF-8.
func (m *Message) Binary() bool {
	return m.Encoding != "" || strings.ContainsFunc(m.Body, func(c rune) bool { return c < '\t' || c > '\r' && c < 0x1b })
}

// differs tells another message with m's id from a copy of m. Java up to 5.3 and earlier releases give each message of a
// batch the batch's id. A recall has a body of its own, and a consumer may compress a retry anew.
func (m *Message) differs(c *Message) bool {
	if c.ID != m.ID || m.Properties[codec.PropTimerDelUniqKey] != "" || c.Properties[codec.PropTimerDelUniqKey] != "" {
		return false
	}
	return c.Tag != m.Tag || c.Keys != m.Keys || c.Record.BodyCRC != m.Record.BodyCRC && !c.Compressed && !m.Compressed
}

func (s *Session) messagesOf(b Broker, records []byte, extent Extent, visit func(*Message) error) error {
	return eachRecord(b, records, func(rec *codec.Record) error { return visit(s.messageOf(b, rec, extent)) })
}

// eachRecord parses the records of a response. It skips the body's checksum, since a damaged message is worth seeing.
func eachRecord(b Broker, records []byte, visit func(*codec.Record) error) error {
	for len(records) > 0 {
		rec, err := codec.ParseRecord(records, false)
		if err != nil || rec.IsBlank() {
			return errorf("%v: %w", b, cmp.Or(err, codec.ErrCorrupt))
		}
		if err := visit(&rec); err != nil {
			return err
		}
		records = records[rec.TotalSize:]
	}
	return nil
}

// collect returns a visitor that appends to list.
func collect(list *[]*Message) func(*Message) error {
	return func(m *Message) error {
		*list = append(*list, m)
		return nil
	}
}

func oldestFirst(a, b *Message) int {
	return cmp.Or(a.Stored.Compare(b.Stored), cmp.Compare(a.Broker, b.Broker),
		cmp.Compare(a.Record.PhyOffset, b.Record.PhyOffset), cmp.Compare(a.Offset, b.Offset))
}

func newestFirst(a, b *Message) int { return oldestFirst(b, a) }
