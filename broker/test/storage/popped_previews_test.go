package storage_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/internal/shared/insight"
)

// A group that pops has finished messages among its unfinished ones, and some of the latter are too young to go.
func TestPreviewsCountOnlyTheUnfinishedMessagesThatGo(t *testing.T) {
	f := func(name, scope string, take func(*Instance) []Popped) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, _ := StartWaiting(t, "")
				b.SetOrderScope(scope)
				file := strings.Repeat("x", 40<<10)
				b.SendKeyed("b:b"+file, "a:a"+file, "b:b"+file, "c:c"+file, "d:d"+file)
				Elapse(time.Second)
				between := b.Store().LastStoreTime() + 1
				b.SendKeyed("a:a"+file, "a:a"+file, "a:a")
				for _, m := range take(b) {
					if m.Body[0] != 'a' {
						b.MustAck(m)
					}
				}
				b.SendKeyed("e:e")
				Elapse(time.Second)
				require.Equal(t, []int64{1, 5, 1}, []int64{
					b.Loss(insight.LossHeader{Topic: "T", Before: between}).Unread["g"],
					b.Loss(insight.LossHeader{Topic: "T", Before: insight.Everything}).Unread["g"],
					b.PreviewLimit(2 << 16).Unread,
				})
			})
		})
	}
	ordered := func(b *Instance) []Popped { return b.PopOrdered("", 8) }
	f("ordered by key", "key", ordered)
	f("ordered by queue", "queue", ordered)
	f("unordered", "queue", func(b *Instance) []Popped {
		got, _ := PopAnswer(b.T, b.Do(PopRequest("T", -1, 8, time.Hour, 0, nil)))
		return got
	})
}
