package termjson

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEncoder(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		var out strings.Builder
		require.NoError(t, NewEncoder(&out).Encode(text))
		require.Equal(t, want+"\n", out.String())
		var back string
		require.NoError(t, json.Unmarshal([]byte(out.String()), &back))
		require.Equal(t, text, back)
	}
	f("订单 é 🙂", `"订单 é 🙂"`)
	f("a\x1b[2J\n", `"a\u001b[2J\n"`)
	f("\x7f\u009b2J", `"\u007f\u009b2J"`)
	f("\\\u202e", `"\\\u202e"`)
	f("\U000e0041", `"\udb40\udc41"`)
}
