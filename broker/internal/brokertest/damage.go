package brokertest

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/vfs"
)

// Places in a record with IPv4 hosts.
const (
	InQueueOffset = 27
	InBody        = 88
)

// InTopic is the place of a record's topic.
func InTopic(rec codec.Record) int { return InBody + len(rec.Body) + 1 }

// Damage changes a bit of a record in the first log file, while the broker runs.
func (b *Instance) Damage(rec codec.Record, place int) {
	at := int64(rec.PhyOffset) + int64(place)
	require.NoError(b.T, b.Setup.FS.(*vfs.MemFS).Corrupt(FirstLog, at, 1, func(data []byte) { data[0] ^= 1 }))
}

// AbsentReplica stands for a replica with the first log file as it is now. It answers once start has been called. Outside
// a quorum, that must happen within 30 s of finding damage.
func (b *Instance) AbsentReplica() (start func()) {
	log, err := vfs.ReadFile(b.Setup.FS, FirstLog)
	require.NoError(b.T, err)
	var up atomic.Bool
	b.Store().SetRepairSource(func(_ context.Context, from codec.PhyOffset, n int, accept func([]byte) bool) error {
		if up.Load() && accept(log[from:][:n]) {
			return nil
		}
		return errors.New("the replica is down")
	})
	return func() {
		up.Store(true)
		Elapse(20 * time.Second)
	}
}
