package broker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/store"
)

func TestGroupsThatShareARetryTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const shared = "%RETRY%shop_eu_orders"
		b, _ := startWaiting(t, "")
		for topicName, groupName := range map[string]string{"eu_orders": "shop", "orders": "shop_eu"} {
			b.createTopic(topicName, 1, codec.PermRead|codec.PermWrite)
			b.mustSend(topicName, 0, "", groupName)
			require.Equal(t, []string{groupName}, bodies(t, b.popAs(groupName, topicName)))

			// A retry as Java 5.3 stores it, without the name of its group.
			m := b.all(topicName, 0)[0].Message()
			m.Topic, m.BornHost, m.Body = shared, m.StoreHost, []byte("stored for "+groupName)
			require.Equal(t, store.PutOK, b.store.Append(m).Status)
		}
		b.sendWaiting("")
		require.Zero(t, b.sendBack("shop_eu_orders", b.all("T", 1)[0].PhyOffset, 1, nil).Code)
		elapse(43 * time.Second)
		require.Len(t, b.all(shared, 0), 5)
		require.Equal(t, []string{"stored for shop_eu", "shop_eu"}, bodies(t, b.popAs("shop_eu", "orders")))
		require.Equal(t, []string{"m"}, bodies(t, b.do(pullRequest("shop_eu_orders", shared, 0, 0, 0))))
		require.Equal(t, []string{"stored for shop", "shop"}, bodies(t, b.popAs("shop", "eu_orders")))

		b.offsets.DeleteTopic("eu_orders") // as after a power loss
		b.recreateTopic("orders")
		elapse(43 * time.Second)
		require.Empty(t, bodies(t, b.popAs("shop_eu", "orders")))
		require.Subset(t, bodies(t, b.popAs("shop", "eu_orders")), []string{"stored for shop", "shop"})
	})
}
