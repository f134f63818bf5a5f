package operations_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/vfs"
)

func withTag(tag string) func(*codec.PopMessageRequestHeader) {
	return func(h *codec.PopMessageRequestHeader) { h.Exp, h.ExpType = tag, "TAG" }
}

// Consumers pop while a reset is being saved.
func TestMessagesPassedOverAgainDuringAResetStillCount(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.members("T A", "T B")
		f.skipTagA()
		disk := f.setup.FS.(*vfs.MemFS)
		disk.FailSyncs(func(name string) error {
			if strings.Contains(name, "consumerOffset.json") {
				f.a.PopAs("g", "T", withTag("B"))
			}
			return nil
		})
		f.must("group reset", "group=g topic=T queue=0 onlyBack=true toOffset=0")
		disk.FailSyncs(nil)
		require.Empty(f, f.popTag("A"))
		require.EqualValues(f, 20, f.passedOver())
	})
}
