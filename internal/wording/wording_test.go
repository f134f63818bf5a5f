package wording

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"skylark/codec"
)

func respond(remark string, texts any) *codec.Command {
	req := codec.NewRequest(codec.ReqGetBrokerConfig)
	req.Flag |= Flag
	return Attach(req, codec.NewResponse(req, codec.RespSystemError, remark), texts)
}

func TestArgumentsOutliveTheirBuffer(t *testing.T) {
	name := []byte("mine")
	err := Wrapf(io.EOF, "no %s", name)
	copy(name, "else")
	require.ErrorIs(t, err, io.EOF)
	require.Equal(t, Table{"EOF: no mine": {"{}: {}", []string{"EOF", "no mine"}}, "no mine": {"no {}", []string{"mine"}}},
		Read(respond(err.Error(), err)))
}

func TestFieldRevealsNoMoreThanTheText(t *testing.T) {
	f := func(err error, want string) {
		t.Helper()
		require.Equal(t, want, respond(err.Error(), err).Get(Field))
	}
	f(Errorf("no %.3s", "secret"), `[{"id":"no {}","args":["sec"]}]`)
	f(Errorf("no %.3v", Errorf("key %s", "secret")), `[{"id":"no {}","args":["key"]}]`)
	f(Errorf("no %.*s %s", 3, "secret", "here"), "")
	f(Errorf("no %s", strings.Repeat("x", maxFieldBytes)), "")
}

func TestReadDropsWhatIsMalformed(t *testing.T) {
	for _, field := range []string{"", "true", "[", "[null]", `[{"id":"a"}]`, `[{"id":"{}","args":["itself"]}]`,
		`[{"id":"{}{}","args":["","itself"]}]`, `[{"id":"a {} {}","args":["b"]}]`, `[{"id":"a","args":["b"]}]`,
		`[{"id":"a {}","args":["` + strings.Repeat("x", maxFieldBytes) + `"]}]`} {
		var resp codec.Command
		resp.Set(Field, field)
		require.Empty(t, Read(&resp), field)
	}
}

func TestUnwrapsLikeErrorf(t *testing.T) {
	require.Equal(t, io.EOF, errors.Unwrap(Wrapf(io.EOF, "at %d", 1)))
	require.ErrorIs(t, Errorf("%w, %w", io.ErrShortWrite, io.EOF), io.EOF)
}

func FuzzPhrases(f *testing.F) {
	f.Add(`[{"id":"a {}","args":["b c"]},{"id":"{} c","args":["b"]}]`, "%q: %w, %d%%", "a: {}")
	f.Add(`[{"id":"{}","args":["a"]}]`, "%.2[1]s %[9]v %*d %é %", "\xff")
	f.Fuzz(func(t *testing.T, field, format, arg string) {
		args := []any{arg, Errorf("no %s", arg), 7}
		text := Textf(format, args...)
		require.EqualError(t, text, fmt.Errorf(format, args...).Error())
		for english := range Read(respond(text.Error(), text)) {
			if utf8.ValidString(format) && utf8.ValidString(arg) { // JSON replaces other bytes
				require.Contains(t, text.Error(), english)
			}
		}
		var resp codec.Command
		resp.Set(Field, field)
		for english, p := range Read(&resp) {
			require.Len(t, p.Args, strings.Count(p.ID, "{}"))
			for _, arg := range p.Args {
				require.Less(t, len(arg), len(english), "or the page could recurse without end")
			}
		}
	})
}

func TestShortenedTextKeepsItsIDs(t *testing.T) {
	f := func(format string, want Table) {
		t.Helper()
		err := Errorf(format, Errorf("%v, so %v", Errorf("no %s", "主题"), Errorf("key %s", "secret")))
		require.Equal(t, want, Read(respond(err.Error(), err)))
	}
	first := Phrase{"no {}", []string{"主题"}}
	f("%.17v", Table{"no 主题, so key sec": {"{}, so {}", []string{"no 主题", "key sec"}}, "no 主题": first,
		"key sec": {"key {}", []string{"sec"}}})
	f("%.8v", Table{"no 主题, s": {"{}, s", []string{"no 主题"}}, "no 主题": first})
	f("%.5v", Table{"no 主题": first})
	f("%.4v", Table{"no 主": {"no {}", []string{"主"}}})
	f("%.2v", Table{})
}

func TestCountOfOneHasASingularAndKeepsItsID(t *testing.T) {
	f := func(want, id, format string, args ...any) {
		t.Helper()
		require.Equal(t, want, Table{}.Sprintf(format, args...))
		require.EqualError(t, Wrapf(io.EOF, format, args...), "EOF: "+want)
		err := Errorf(format, args...)
		require.EqualError(t, err, want)
		require.Equal(t, id, Read(respond(want, err))[want].ID)
	}
	f("topic 1 has 1 queue", "topic {} has {} queues", "topic %s has %d queues", "1", 1)
	f("11 topics and 1 consumer group", "{} topics and {} consumer groups", "%d topics and %d consumer groups", 11, 1)
	f("1 transaction is open", "{} transactions are open", "%d transactions are open", int64(1))
	f("1 retry is left, 0 bytes", "{} retries are left, {} bytes", "%d retries are left, %d bytes", 1, 0)
	f("1 dead letter was not resent", "{} dead letters were not resent", "%d dead letters were not resent", 1)
	f("1 message of topic T waits here", "{} messages of topic {} wait here", "%d messages of topic %s wait here", 1, "T")
	f("1 client of the source has not asked", "{} clients of the source have not asked",
		"%d clients of the source have not asked", 1)
}

func TestPluralOfAnOlderServerKeepsItsID(t *testing.T) {
	require.Equal(t, "{} queues", Read(respond("1 queues", Textf("%d queues", 1)))["1 queues"].ID)
}
