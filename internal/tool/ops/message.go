package ops

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"skylark/codec"
)

// previewBytes is the part of a body that lists show.
const previewBytes = 4096

// Message is a stored message.
type Message struct {
	Stored   time.Time         `json:"stored"`
	ID       string            `json:"id"`
	OffsetID string            `json:"offsetId" table:"detail"`
	Topic    string            `json:"topic" table:"detail"`
	Broker   string            `json:"broker"`
	Queue    int32             `json:"queue"`
	Offset   codec.QueueOffset `json:"offset"`
	Tag      string            `json:"tag"`
	Keys     string            `json:"keys"`
	Born     time.Time         `json:"born" table:"detail"`
	Producer string            `json:"producer" table:"detail"`
	Retries  int32             `json:"retries" table:"detail"`
	// Size counts the whole body after decompression. Encoding is "base64" if the body is not UTF-8.
	Size       int               `json:"size" table:"detail"`
	Encoding   string            `json:"encoding,omitempty" table:"detail"`
	Truncated  bool              `json:"truncated,omitempty" table:"detail"`
	Properties map[string]string `json:"properties" table:"detail"`
	Body       string            `json:"body"`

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
	data, err := codec.DecompressBody(rec.Body, rec.SysFlag, codec.MaxDecompressedBytes)
	if err != nil {
		s.warnf("message %s is shown as stored: %v", m.OffsetID, err)
		data = rec.Body
	}
	isText := utf8.Valid(data)
	if m.Size = len(data); extent == Preview {
		m.Record.Body, m.Record.Topic, m.Record.Properties = nil, nil, nil // they would keep the whole response in memory
		m.Truncated, data = len(data) > previewBytes, data[:min(len(data), previewBytes)]
	}
	if isText {
		m.Body = strings.ToValidUTF8(string(data), "")
	} else {
		m.Body, m.Encoding = base64.StdEncoding.EncodeToString(data), "base64"
	}
	return m
}

// messagesOf parses the records of a response. It skips the body's checksum, since a damaged message is worth seeing.
func (s *Session) messagesOf(b Broker, records []byte, extent Extent, visit func(*Message) error) error {
	for len(records) > 0 {
		rec, err := codec.ParseRecord(records, false)
		if err != nil || rec.IsBlank() {
			return fmt.Errorf("%v: %w", b, cmp.Or(err, codec.ErrCorrupt))
		}
		if err := visit(s.messageOf(b, &rec, extent)); err != nil {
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
		cmp.Compare(a.Record.PhyOffset, b.Record.PhyOffset))
}

func newestFirst(a, b *Message) int { return oldestFirst(b, a) }
