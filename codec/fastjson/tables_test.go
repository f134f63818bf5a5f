package fastjson

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestUnmarshalTablesAgreesWithUnmarshal(t *testing.T) {
	type file struct {
		Version map[string]int           `json:"version"`
		Table   map[string]map[int]int64 `json:"table"`
		Name    string                   `json:"name"`
	}
	for _, text := range []string{
		`{"table":{"a":{0:1,1:2},"b":{}},"other":{"c":{0:1}},"name":{"x":1},"version":{}}`,
		`{"table":{"a":{0:1},"b":{"$ref":"$.table.a"}}}`,
		`{"table":null,{"k":1}:2,"Version":{"n":1}}`,
		`{"table":{"a":{0:1}},{"k":{0:1}}:2}`,
		`{"table":{"a":{0:"x"}}}`,
		`{"table":{"a":{0:1}`,
		`[{"table":{"a":{0:1}}}]`,
	} {
		var want, got file
		if err := UnmarshalTables([]byte(text), &got); Unmarshal([]byte(text), &want) != nil {
			require.Error(t, err, text)
		} else {
			require.NoError(t, err, text)
			require.Equal(t, want, got, text)
		}
	}
}
