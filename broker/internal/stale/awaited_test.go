package stale

import (
	"log/slog"
	"strconv"
	"testing"
	"time"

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

// Each scrape of the metrics asks for every group. A walk of the table for each would take many seconds.
func TestOwedTopicsOfManyGroupsTakeOneWalk(t *testing.T) {
	table := emptyTable()
	var many []Subscriber
	for i := range maxAwaited {
		many = append(many, Subscriber{"g" + strconv.Itoa(i), "T"})
	}
	table.Await(500, many)
	began := time.Now()
	for _, s := range many {
		require.Equal(t, []string{"T"}, table.OwedTopics(s.Group))
		require.Less(t, time.Since(began), 5*time.Second)
	}

	slave := emptyTable()
	require.Empty(t, slave.OwedTopics("g0"))
	table.Add("U", Deletion{Groups: map[string]map[int32]Span{"g0": {0: {}}}})
	require.NoError(t, slave.Apply(table.Snapshot()))
	require.ElementsMatch(t, []string{"T", "U"}, slave.OwedTopics("g0"))
	table.StopAwaiting(func(Subscriber) bool { return true })
	require.Equal(t, []string{"U"}, table.OwedTopics("g0"))
}
