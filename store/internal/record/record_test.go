package record

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
)

func TestPropertyValue(t *testing.T) {
	f := func(props, want string) {
		t.Helper()
		require.Equal(t, want, string(Property([]byte(props), TagsPattern)))
		lookup, _ := codec.LookupProperty([]byte(props), codec.PropTags)
		require.Equal(t, want, string(lookup), "LookupProperty agrees")
	}
	f("", "")
	f("TAGS\x01a\x02", "a")
	f("TAGS\x01a", "a")
	f("K\x01v\x02TAGS\x01a\x02L\x01w", "a")
	f("MYTAGS\x01b\x02", "")
	f("K\x01TAGS\x01b\x02", "")
	f("K\x01TAGS\x01b\x02TAGS\x01a\x02", "a")
	f("TAGS\x01a\x02TAGS\x01b\x02", "b")
	f("TAGS\x01a\x02TAGS\x01\x02", "a")
	f("TAGS\x01\x02", "")
	f("TAGS", "")
	f("TAGS\x01a\x01b\x02", "a\x01b")
}
