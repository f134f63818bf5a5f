package wording

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
)

func respond(remark string, texts any) *codec.Command {
	req := codec.NewRequest(codec.ReqGetBrokerConfig)
	req.SetBool(Field, true)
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
