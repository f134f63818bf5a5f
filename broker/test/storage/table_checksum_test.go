package storage_test

import (
	"bytes"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/vfs"
)

func TestFlippedBitInTopicsOrGroupsIsCorrected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, "")
		require.Zero(t, b.CreateWithAttributes("name8", "").Code)
		require.Zero(t, b.CallJSON(codec.ReqUpdateAndCreateSubscriptionGroup, nil,
			body.NewSubscriptionGroupConfig("name8")).Code)
		b.Stop()
		each := func(f func(path string, text []byte)) {
			for _, name := range []string{"topics.json", "subscriptionGroup.json"} {
				text, err := vfs.ReadFile(b.Setup.FS, b.Setup.Dir+"/config/"+name)
				require.NoError(t, err)
				f(b.Setup.Dir+"/config/"+name, text)
			}
		}
		each(func(path string, text []byte) {
			flipped := bytes.Replace(text, []byte("name8"), []byte("name9"), 1)
			require.NotEqual(t, text, flipped)
			require.NoError(t, vfs.WriteFileAtomic(b.Setup.FS, path, flipped, false))
		})
		b = Start(t, b.Setup)
		require.NotNil(t, b.Topics.Get("name8"))
		require.NotNil(t, b.Groups.Get("name8"))
		b.Stop()
		each(func(path string, text []byte) { require.NotContains(t, string(text), "name9", path) })
	})
}
