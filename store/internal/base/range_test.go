package base

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTopicDirNames(t *testing.T) {
	f := func(topic string, want bool) {
		t.Helper()
		require.Equal(t, want, IsTopicDirName(topic))
	}
	f("Topic", true)
	f("%RETRY%group", true)
	f("a.b", true)
	f("", false)
	f(".", false)
	f("..", false)
	f("../x", false)
	f("a/b", false)
	f("a\x00", false)
	f(string(make([]byte, 256)), false)
}
