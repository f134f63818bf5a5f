package ops

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"strings"
	"unicode"
	"unicode/utf8"

	wide "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"skylark/codec"
)

const (
	// maxExportedBytes keeps a line, quoted once more, within a request to the console.
	maxExportedBytes = 12 << 20
	maxLineBytes     = 64 << 20
	compressionFlags = codec.SysFlagCompressed | codec.SysFlagCompressionMask
)

// fitForExport leaves a body as it is stored if it could not be sent again otherwise.
func (s *Session) fitForExport(m *Message) {
	size := len(m.Body)
	for _, c := range m.Body {
		if c == '"' || c == '\\' || !unicode.IsGraphic(c) {
			size += len(`\u0000`)
		}
	}
	// Another compressor may do worse than the producer's, and pass the broker's limit.
	if size > maxExportedBytes || m.Compressed && len(m.Record.Body) > 1<<20 {
		m.Body, m.Encoding = base64.StdEncoding.EncodeToString(m.Record.Body), "base64"
		m.Packed = m.Record.SysFlag & compressionFlags
	}
	if !utf8.Valid(m.Record.Properties) {
		s.warnf("message %s has properties that are not UTF-8; the export replaces those bytes", m.OffsetID)
	}
}

// ImportArgs name a file of messages, with one JSON object a line.
type ImportArgs struct {
	TopicArgs
	Lines    string `json:"lines" arg:"FILE"`
	FromLine int    `json:"fromLine" help:"skip the lines before this one"`
	// Open, if set, stands for Lines, so that a file need not fit in memory.
	Open func() (io.ReadCloser, error) `json:"-"`
}

// each reads the file from its beginning.
func (a *ImportArgs) each(ctx context.Context, visit func(line int, m *Message) error) error {
	var in io.Reader = strings.NewReader(a.Lines)
	if a.Open != nil {
		f, err := a.Open()
		if err != nil {
			return Invalidf("%w", err)
		}
		defer f.Close()
		in = f
	}
	lines := bufio.NewScanner(transform.NewReader(in, wide.BOMOverride(transform.Nop))) // PowerShell's > writes UTF-16
	lines.Buffer(nil, maxLineBytes)
	searched := 0 // the decoder delivers small pieces, and ScanLines would search a long line anew after each
	lines.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		if !atEOF && bytes.IndexByte(data[searched:], '\n') < 0 {
			searched = len(data)
			return 0, nil, nil
		}
		searched = 0
		return bufio.ScanLines(data, atEOF)
	})
	n := 1
	for ; lines.Scan(); n++ {
		text := bytes.Trim(lines.Bytes(), " \t\r\x1a\ufeff\u00a0")
		if len(text) == 0 || n < a.FromLine {
			continue
		}
		m, err := parseLine(text)
		if err != nil {
			return Invalidf("line %d is not a message: %w", n, err)
		}
		if err := cmp.Or(visit(n, m), ctx.Err()); err != nil {
			return err
		}
	}
	if err := lines.Err(); err != nil {
		return Invalidf("line %d cannot be read: %w", n, err)
	}
	return nil
}

// parseLine leaves the body in Record.Body, and the tag and the keys among the properties.
func parseLine(text []byte) (*Message, error) {
	var line struct {
		DeadLetter
		Stored json.RawMessage `json:"stored"` // the times are not sent, so their form does not matter
		Born   json.RawMessage `json:"born"`
		Due    json.RawMessage `json:"due"`
		// Properties are decoded once their size is known.
		Properties json.RawMessage `json:"properties"`
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	m, err := &line.Message, d.Decode(&line)
	switch wrong, mistyped := errors.AsType[*json.UnmarshalTypeError](err); {
	case !utf8.Valid(text) || bytes.IndexByte(text, 0) >= 0:
		return nil, errors.New("it is not UTF-8; save the file as UTF-8")
	case mistyped && wrong.Field != "":
		return nil, errorf("the field %s must be of type %v", wrong.Field[strings.LastIndex(wrong.Field, ".")+1:], wrong.Type)
	case mistyped, errors.Is(err, io.ErrUnexpectedEOF), err == nil && d.InputOffset() < int64(len(text)):
		return nil, errors.New("each line must be one whole JSON object, and end with LF or CRLF")
	case err != nil:
		return nil, err
	case m.Truncated:
		return nil, errors.New("it has only the beginning of a body; write the file with --export")
	case m.Body == "":
		return nil, errors.New("it has no body")
	case len(line.Properties) > 8*codec.MaxPropertiesBytes,
		line.Properties != nil && json.Unmarshal(line.Properties, &m.Properties) != nil:
		return nil, errors.New("its properties must be an object of strings, of at most 32 KiB")
	case m.Encoding == "base64":
		m.Record.Body, err = base64.StdEncoding.DecodeString(m.Body)
	case m.Encoding == "":
		m.Record.Body = []byte(m.Body)
	default:
		err = errorf("the encoding %.20q is not base64", m.Encoding)
	}
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(m.Properties, func(name, _ string) bool {
		return name == codec.PropTags && m.Tag != "" || name == codec.PropKeys && m.Keys != ""
	})
	m.Record.Flag, m.Record.SysFlag = m.Flag, m.Packed
	m.Properties, err = (&SendArgs{Tag: m.Tag, Keys: m.Keys, Properties: m.Properties}).properties()
	return m, err
}

// ImportMessages checks a whole file, and then sends its lines in order as new messages.
func (s *Session) ImportMessages(ctx context.Context, a *ImportArgs) (*Plan, error) {
	configs, err := s.TopicConfigs(ctx, s.Masters, a.Topic)
	var queues []Queue
	for _, r := range configs {
		for id := int32(0); id < r.Value.WriteQueueNums && r.Value.Perm&codec.PermWrite != 0; id++ {
			queues = append(queues, Queue{At: r.Broker, Topic: a.Topic, ID: id})
		}
	}
	if len(queues) == 0 {
		return nil, cmp.Or(err, Invalidf("topic %q is read-only, or has no such queue", a.Topic))
	}
	p, total, sent := &Plan{}, 0, 0
	if err := a.each(ctx, func(int, *Message) error { total++; return nil }); err != nil || total == 0 {
		return nil, cmp.Or(err, Invalidf("the file has no messages"))
	}
	p.add("any master", s.textf("send %d messages to %s", total, a.Topic), func(ctx context.Context) (string, error) {
		return "", a.each(context.WithoutCancel(ctx), func(line int, m *Message) error {
			if ctx.Err() != nil {
				return errorf("the import was stopped before line %d; --from-line goes on from there", line)
			}
			if m.Home != "" && m.Home != a.Topic { // or the copy would also reach the light queues of the original
				delete(m.Properties, codec.PropInnerMultiDispatch)
			}
			if err := s.sendLine(ctx, m, queues); err != nil {
				return errorf("line %d failed, and the lines before it were sent: %w", line, err)
			}
			if sent++; sent%10_000 == 0 && p.Waiting != nil {
				p.Waiting(fmt.Sprintf("%d of %d messages are sent", sent, total))
			}
			return nil
		})
	})
	return p, nil
}

// sendLine keeps together what was in one queue, and so in order.
func (s *Session) sendLine(ctx context.Context, m *Message, queues []Queue) (err error) {
	if m.Compressed && m.Packed == 0 {
		m.Record.Body, m.Record.SysFlag, err = codec.CompressBody(m.Record.Body, codec.SysFlagCompressionZlib,
			codec.DefaultCompressLevel)
	}
	q := queues[(crc32.ChecksumIEEE([]byte(m.Broker))+uint32(m.Queue))%uint32(len(queues))]
	for _, same := range queues {
		if same.At.Name == m.Broker && same.ID == m.Queue {
			q = same
		}
	}
	if err == nil {
		_, err = s.sendCopy(ctx, m, q)
	}
	return err
}
