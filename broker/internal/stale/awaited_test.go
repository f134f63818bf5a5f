package stale

import (
	"log/slog"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

func emptyTable() *Table {
	return Open(vfs.NewMem(), "config", slog.New(slog.DiscardHandler), func(string) bool { return true })
}

func TestAwaitedGroupCanComeToBeOwedAll(t *testing.T) {
	table, s := emptyTable(), Subscriber{"g", "T"}
	for _, since := range []int64{500, 900, Always} {
		table.Await(since, []Subscriber{s})
		require.EqualValues(t, 500, table.AwaitedSince(s))
	}
	table.OweAll([]Subscriber{s})
	table.Await(700, []Subscriber{s})
	require.EqualValues(t, Always, table.AwaitedSince(s))
}

func TestNoAwaitedGroupIsForgottenAtTheLimit(t *testing.T) {
	table, first := emptyTable(), Subscriber{"first", "early"}
	table.Await(Always, []Subscriber{first})
	var many []Subscriber
	for i := range maxAwaited + 100 {
		many = append(many, Subscriber{"g" + strconv.Itoa(i), "T"})
	}
	table.Await(500, many)
	for _, s := range many {
		require.EqualValues(t, 500, table.AwaitedSince(s), s.Group)
	}
	require.EqualValues(t, Always, table.AwaitedSince(first))
	require.Zero(t, table.AwaitedSince(Subscriber{"new", first.Topic}), "other topics are as before")
	require.Equal(t, maxAwaited+1, table.topics.Len())

	table.Await(300, []Subscriber{{"late", "T"}, {"late", "U"}})
	require.EqualValues(t, 300, table.AwaitedSince(Subscriber{"late", "T"}))
	require.EqualValues(t, 300, table.AwaitedSince(Subscriber{"late", "U"}))
}
