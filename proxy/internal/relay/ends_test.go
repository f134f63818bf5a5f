package relay

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
)

func (e *endQueries) ask(id int32, k *link) {
	e.note(&request{args: &codec.GetMaxOffsetRequestHeader{Topic: "T", QueueID: id}}, k)
}

func (e *endQueries) poll(group string, id int32) *link {
	return e.before(&request{args: &codec.PullMessageHeader{ConsumerGroup: []byte(group), Topic: []byte("T"), QueueID: id,
		SysFlag: codec.PullFlagLitePull | codec.PullFlagSuspend}}, "", true)
}

func TestRecentQueriesOutliveAFullTable(t *testing.T) {
	var e endQueries
	k := &link{lane: &lane{}}
	for id := range int32(3 * maxRemembered) {
		if e.ask(id, k); id >= 100 {
			require.True(t, e.poll("G", id-100) == k, "queue %d", id-100)
		}
	}
	require.Nil(t, e.poll("H", 0), "the oldest query is forgotten")
}

func TestEveryGroupFollowsAQueryButNoneForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var e endQueries
		former, k := &link{lane: &lane{}}, &link{lane: &lane{}}
		e.ask(0, k)
		e.ask(1, former)
		e.ask(1, k)
		for i := range 2 * maxFollowers {
			require.True(t, e.poll(fmt.Sprint(i), 0) == k, "group %d", i)
			require.True(t, e.poll(fmt.Sprint(i), 1) == former, "group %d", i)
		}
		time.Sleep(time.Minute)
		for i := range 2 * maxFollowers {
			require.Nil(t, e.poll(fmt.Sprint(i), 0), "group %d", i)
			require.False(t, e.poll(fmt.Sprint(i), 1) == former, "group %d", i)
		}
	})
}
