package broker

import (
	"bytes"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/vfs"
)

func TestFlippedBitInTopicsOrGroupsIsCorrected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := virtualBroker(t, "")
		require.Zero(t, b.createWithAttributes("name8", "").Code)
		require.Zero(t, b.callJSON(codec.ReqUpdateAndCreateSubscriptionGroup, nil,
			body.NewSubscriptionGroupConfig("name8")).Code)
		b.stop()
		each := func(f func(path string, text []byte)) {
			for _, name := range []string{"topics.json", "subscriptionGroup.json"} {
				text, err := vfs.ReadFile(b.s.fs, b.s.dir+"/config/"+name)
				require.NoError(t, err)
				f(b.s.dir+"/config/"+name, text)
			}
		}
		each(func(path string, text []byte) {
			flipped := bytes.Replace(text, []byte("name8"), []byte("name9"), 1)
			require.NotEqual(t, text, flipped)
			require.NoError(t, vfs.WriteFileAtomic(b.s.fs, path, flipped, false))
		})
		b = start(t, b.s)
		require.NotNil(t, b.topics.Get("name8"))
		require.NotNil(t, b.groups.Get("name8"))
		b.stop()
		each(func(path string, text []byte) { require.NotContains(t, string(text), "name9", path) })
	})
}
