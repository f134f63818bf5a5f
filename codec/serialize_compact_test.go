package codec

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Every number that a client counts to keeps the header on the short way; what is no int32 is for the tolerant scanner.
func TestCompactNumbers(t *testing.T) {
	f := func(number string, want int32, ok bool) {
		t.Helper()
		var c Command
		header := fmt.Sprintf(`{"code":310,"extFields":{"a":"g","b":"T"},"flag":0,"opaque":%s,"version":401}`, number)
		require.Equal(t, ok, c.decodeCompact([]byte(header)), number)
		if ok {
			require.Equal(t, want, c.Opaque)
		}
	}
	f("0", 0, true)
	f("-1", -1, true)
	f("999999999", 999_999_999, true)
	f("1000000001", 1_000_000_001, true)
	f("2147483647", math.MaxInt32, true)
	f("-2147483648", math.MinInt32, true)
	f("2147483648", 0, false)
	f("-2147483649", 0, false)
	f("9999999999", 0, false)
	f("12345678901", 0, false)
	f("", 0, false)
	f("-", 0, false)
	f("1.5", 0, false)
	f(`"1"`, 0, false)
}

// Both functions read whole words, so each byte is tried in each place of one.
func TestSpecialBytesAreFoundAnywhere(t *testing.T) {
	for c := range 256 {
		one := string([]byte{byte(c)})
		for at := range 44 {
			before, after := strings.Repeat("a", at), strings.Repeat("!", 43-at)
			require.Equal(t, before+string(appendJSONEscaped(nil, one))+after, string(appendJSONEscaped(nil, before+one+after)))
			require.Equal(t, c < 128, isASCII([]byte(before+one+after)))
		}
	}
}

// Values take different paths by their length and by where their escapes stand.
func TestCompactValuesOfEveryShape(t *testing.T) {
	for _, special := range []string{"", " ", `"`, `\`, `\\`, `\"`, "\x01", "é"} {
		for before := range 20 {
			for after := range 3 {
				value := strings.Repeat("x", before) + special + strings.Repeat("y", after)
				quoted, err := json.Marshal(value)
				require.NoError(t, err)
				var c Command
				require.True(t, c.decodeCompact(fmt.Appendf(nil, `{"extFields":{"a":%s,"name":%[1]s},"code":1}`, quoted)), value)
				require.Len(t, c.Fields, 2)
				require.Equal(t, []string{value, value}, []string{c.Fields[0].Text(), c.Fields[1].Text()})
			}
		}
	}
}
