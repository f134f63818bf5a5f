package messaging_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/store"
)

func TestGroupsThatShareARetryTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const shared = "%RETRY%shop_eu_orders"
		b, _ := StartWaiting(t, "")
		for topicName, groupName := range map[string]string{"eu_orders": "shop", "orders": "shop_eu"} {
			b.CreateTopic(topicName, 1, codec.PermRead|codec.PermWrite)
			b.MustSend(topicName, 0, "", groupName)
			require.Equal(t, []string{groupName}, Bodies(t, b.PopAs(groupName, topicName)))

			// A retry as Java 5.3 stores it, without the name of its group.
			m := b.All(topicName, 0)[0].Message()
			m.Topic, m.BornHost, m.Body = shared, m.StoreHost, []byte("stored for "+groupName)
			require.Equal(t, store.PutOK, b.Store().Append(m).Status)
		}
		b.SendWaiting("")
		require.Zero(t, b.SendBack("shop_eu_orders", b.All("T", 1)[0].PhyOffset, 1, nil).Code)
		Elapse(43 * time.Second)
		require.Len(t, b.All(shared, 0), 5)
		require.Equal(t, []string{"stored for shop_eu", "shop_eu"}, Bodies(t, b.PopAs("shop_eu", "orders")))
		require.Equal(t, []string{"m"}, Bodies(t, b.Do(PullRequest("shop_eu_orders", shared, 0, 0, 0))))
		require.Equal(t, []string{"stored for shop", "shop"}, Bodies(t, b.PopAs("shop", "eu_orders")))

		b.Offsets.DeleteTopic("eu_orders") // as after a power loss
		b.RecreateTopic("orders")
		Elapse(43 * time.Second)
		require.Empty(t, Bodies(t, b.PopAs("shop_eu", "orders")))
		require.Subset(t, Bodies(t, b.PopAs("shop", "eu_orders")), []string{"stored for shop", "shop"})
	})
}
