package filter

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
)

// matchesBody takes @ for the beginning of a call.
func matchesBody(t *testing.T, expression string, body []byte, sysFlag int32) bool {
	t.Helper()
	q, err := Compile(strings.ReplaceAll(expression, "@", "json_value(BODY, "))
	require.NoError(t, err)
	require.Empty(t, q.Trailing())
	ok, _ := q.MatchRecord(&codec.Record{Body: body, SysFlag: sysFlag, Properties: []byte("BODY\x01x\x02JSON_VALUE\x011\x02")})
	return ok
}

func TestJSONValue(t *testing.T) {
	order := []byte(` {"id": 9007199254740993, "price": 5.5, "paid": false, "note": null, "n": "7", "0": 1, "城市": "\u676d州",
		"items": [{"sku": "a\"[b"}, {"sku": "c"}], "a.b": true}`)
	for expression, want := range map[string]bool{
		"@'$.price') > 5 AND @'$.price') BETWEEN 5 AND 6":           true,
		"@'$.id') = 9007199254740992":                               false,
		"@'$.id') IN ('9007199254740993') AND @'$.price') = '5.5'":  true,
		"@'$.paid') = FALSE AND NOT @'$.paid')":                     true,
		"@'$.paid') = 'no'":                                         false,
		"@'$.n') = 7 AND @'$.城市') = '杭州'":                           true,
		`@'$.items[1].sku') = 'c' AND @'$."a.b"')`:                  true,
		"@'$.items[0].sku') ENDSWITH '[b'":                          true,
		"@'$.note') IS NULL AND @'$.items') IS NULL":                true,
		"@'$[0]') IS NULL AND @'$.items.0.sku') IS NULL":            true,
		"@'$.items[2].sku') <> 'c' OR @'$.price.x') > 0":            false,
		"BODY = 'x' AND JSON_VALUE = 1 AND @'$.price') IS NOT NULL": true,
	} {
		require.Equal(t, want, matchesBody(t, expression, order, 0), expression)
	}
}

func TestJSONValueLimits(t *testing.T) {
	nested := func(depth int) string {
		return `{"a":1,"b":` + strings.Repeat("[", depth-1) + strings.Repeat("]", depth-1) + "}"
	}
	for body, want := range map[string]bool{`{"a":1}`: true, `{"a":1`: false, `{"a":1}x`: false, "a=1": false,
		nested(MaxJSONDepth): true, nested(MaxJSONDepth + 1): false, `{"a":1}` + strings.Repeat(" ", MaxJSONBytes): false,
		nested(10 * MaxJSONDepth): false, `{"a":1}` + strings.Repeat(" ", 10*MaxJSONBytes): false} {
		require.Equal(t, !want, matchesBody(t, "@'$.a') IS NULL", []byte(body), 0), "%.40s", body)
		for _, kind := range []int32{codec.SysFlagCompressionZlib, codec.SysFlagCompressionLZ4, codec.SysFlagCompressionZSTD} {
			packed, sysFlag, err := codec.CompressBody([]byte(body), kind, 1)
			require.NoError(t, err)
			require.Equal(t, want, matchesBody(t, "@'$.a') = 1", packed, sysFlag), "%.40s", body)
		}
	}
	for _, rest := range []string{")", ", a)", ", 'a')", ", '$.')", ", '$[*]')", ", '$..a')", ", '$[-1]')", ", '$.a'"} {
		_, err := Compile("JSON_VALUE(BODY" + rest)
		require.ErrorIs(t, err, ErrExpression, rest)
	}
}

// A body is walked before it is checked, so the walk must bear any damage.
func TestDamagedJSONHasNoValues(t *testing.T) {
	const sound, damage = `{"x":-1e3,"\u0079":"\ud83d\"","a":[null,{"b":"\ud83d\ude00"}]}`, "{}[]\",:\\ n1u\x00"
	q, err := Compile("JSON_VALUE(BODY, '$.a[1].b') IS NOT NULL OR JSON_VALUE(BODY, '$[1]') IS NOT NULL")
	require.NoError(t, err)
	for i := range len(sound) {
		for _, c := range []byte(damage) {
			body := []byte(sound)
			for body[i] = c; len(body) > i; body = body[:len(body)-1] {
				found, _ := q.MatchRecord(&codec.Record{Body: body})
				require.True(t, !found || json.Valid(body), "%s", body)
			}
		}
	}
}

// No path or body panics, and only JSON has values.
func FuzzJSONValue(f *testing.F) {
	f.Add(`$.a[0]."b"`, []byte(`{"a":[{"b":1}]}`))
	f.Fuzz(func(t *testing.T, path string, body []byte) {
		if q, err := Compile("JSON_VALUE(BODY, '" + strings.ReplaceAll(path, "'", "''") + "') IS NOT NULL"); err == nil {
			found, _ := q.MatchRecord(&codec.Record{Body: body})
			require.True(t, !found || json.Valid(bytes.TrimPrefix(body, []byte("\ufeff"))))
		}
	})
}
