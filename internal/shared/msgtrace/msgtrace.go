// Package msgtrace reads and writes the bodies of a trace topic's messages (Java TraceDataEncoder). A body is a list of
// records that end with \x02, and whose fields are separated by \x01. The message has the traced ids as its keys.
package msgtrace

import (
	"iter"
	"strconv"
	"strings"
)

// Attribute switches a topic's recorded trace on.
const Attribute = "trace.enable"

// Enabled reports whether a topic with these attributes is traced.
func Enabled(attributes map[string]string) bool { return attributes[Attribute] == "true" }

// Kind is the first field of a record.
type Kind string

// The kinds.
const (
	Pub            Kind = "Pub"
	SubBefore      Kind = "SubBefore"
	SubAfter       Kind = "SubAfter"
	EndTransaction Kind = "EndTransaction"
	Recall         Kind = "Recall"
)

// Values of Record.Code in a SubAfter (Java ConsumeReturnType).
const (
	TimedOut = 1 + iota
	Threw
	ReturnedNull
	Failed
)

// Values of Record.Code in other records (Java MessageType).
const (
	HalfMessage = 1 + iota
	CommittedMessage
	DelayedMessage
)

// Values of Record.Outcome.
const (
	Commit    = "COMMIT_MESSAGE"
	Rollback  = "ROLLBACK_MESSAGE"
	Undecided = "UNKNOW" // sic
)

// Record is one step of a message. Each kind has only some of the fields.
type Record struct {
	Kind                  Kind
	ID, Topic, Tags, Keys string
	Group, Client         string
	Region, Broker        string
	Request               string // pairs a SubAfter with its SubBefore
	OffsetID              string
	Transaction, Outcome  string
	Millis, CostMillis    int64
	Size, Retries, Code   int64
	OK, FromCheck         bool
}

const fieldEnd, recordEnd = '\x01', '\x02'

// layout has pointers to the fields that follow the kind, and then nil.
type layout [14]any

// fields returns the layout of r's kind, and how many fields every client writes. Java's readers ignore Client.
func (r *Record) fields() (_ layout, required int) {
	switch r.Kind {
	case Pub:
		return layout{&r.Millis, &r.Region, &r.Group, &r.Topic, &r.ID, &r.Tags, &r.Keys, &r.Broker, &r.Size, &r.CostMillis,
			&r.Code, &r.OffsetID, &r.OK, &r.Client}, 12
	case SubBefore:
		return layout{&r.Millis, &r.Region, &r.Group, &r.Request, &r.ID, &r.Retries, &r.Keys, &r.Client}, 6
	case SubAfter:
		return layout{&r.Request, &r.ID, &r.CostMillis, &r.OK, &r.Keys, &r.Code, &r.Millis, &r.Group, &r.Client}, 4
	case EndTransaction:
		return layout{&r.Millis, &r.Region, &r.Group, &r.Topic, &r.ID, &r.Tags, &r.Keys, &r.Broker, &r.Code, &r.Transaction,
			&r.Outcome, &r.FromCheck, &r.Client}, 12
	case Recall:
		return layout{&r.Millis, &r.Region, &r.Group, &r.Topic, &r.ID, &r.OK, &r.Client}, 6
	}
	return layout{}, 0
}

// MaxFieldBytes is where AppendTo cuts a field.
const MaxFieldBytes = 512

// AppendTo appends the record. Separators within a field become question marks.
func (r *Record) AppendTo(dst []byte) []byte {
	dst = append(dst, r.Kind...)
	fields, _ := r.fields()
	for _, field := range &fields {
		switch v := field.(type) {
		case *int64:
			dst = strconv.AppendInt(append(dst, fieldEnd), *v, 10)
		case *bool:
			dst = strconv.AppendBool(append(dst, fieldEnd), *v)
		case *string:
			start := len(dst) + 1
			dst = append(append(dst, fieldEnd), (*v)[:min(len(*v), MaxFieldBytes)]...)
			for i, c := range dst[start:] {
				if c == fieldEnd || c == recordEnd {
					dst[start+i] = '?'
				}
			}
		}
	}
	return append(dst, recordEnd)
}

// Records yields the records of a body. It skips those that are malformed or of an unknown kind.
func Records(body string) iter.Seq[Record] {
	return func(yield func(Record) bool) {
		for text := range strings.SplitSeq(body, string(recordEnd)) {
			if r, ok := parse(text); ok && !yield(r) {
				return
			}
		}
	}
}

func parse(text string) (r Record, ok bool) {
	value, rest, more := strings.Cut(text, string(fieldEnd))
	r.Kind = Kind(value)
	fields, required := r.fields()
	n := 0
	for ; more && n < len(fields); n++ {
		value, rest, more = strings.Cut(rest, string(fieldEnd))
		switch v := fields[n].(type) {
		case *int64:
			var err error
			if *v, err = strconv.ParseInt(value, 10, 64); err != nil && value != "" {
				return r, false
			}
		case *bool:
			*v = value == "true"
		case *string:
			*v = value
		}
	}
	if r.Kind == Pub && n == required { // early clients write no offset id
		r.OK, r.OffsetID = r.OffsetID == "true", ""
	}
	return r, required > 0 && n >= required
}
