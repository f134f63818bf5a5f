package cluster

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/conn"
	"skylark/broker/internal/clients"
	"skylark/broker/internal/local"
	"skylark/broker/internal/servicetest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/reactor"
)

func TestFormerMasterForwardsToTheLatestMaster(t *testing.T) {
	servicetest.Run(t, controllerMode, func(t *testing.T, e *servicetest.Env) {
		r := newReplica(t, e, nil)
		r.depose(t, 1, peerAddr)
		require.False(t, r.Gate().On(), "it has never been master")
		require.NoError(t, r.elect(t, 2))
		r.depose(t, 3, peerAddr)
		require.Equal(t, peerAddr, r.Gate().Target())
		r.depose(t, 4, "next:1")
		require.Equal(t, "next:1", r.Gate().Target())
		require.NoError(t, r.elect(t, 5))
		require.False(t, r.Gate().On())
	})
}

func TestForwardedPullCarriesWhatTheNewMasterCannotKnow(t *testing.T) {
	f := func(sub *conn.Subscription, broadcaster string, want map[string]string) {
		servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
			r, from, pull := newReplica(t, e, nil), e.Connect(), codec.NewRequest(codec.ReqPullMessage)
			r.o.Services.DescribeMember = func(*codec.PullMessageHeader, reactor.Conn) clients.Member {
				return clients.Member{Filter: sub, Broadcaster: broadcaster}
			}
			(&codec.PullMessageHeader{ConsumerGroup: []byte("g"), Topic: []byte("T"), SysFlag: 2}).Encode(pull)
			got := r.Forwarded(pull, from)
			for _, key := range []string{"sysFlag", "subscription", "expressionType", "proxyFrowardClientId"} {
				require.Equal(t, want[key], got.Get(key), key)
			}
			require.Equal(t, strconv.FormatUint(from.ID(), 10), got.Get(local.ExtForwardedConn))
			require.Equal(t, "2", pull.Get("sysFlag"), "the original must still match its signature")
		})
	}
	f(nil, "", map[string]string{"sysFlag": "2"})
	f(nil, "c1", map[string]string{"sysFlag": "2", "proxyFrowardClientId": "c1"})
	f(&conn.Subscription{Data: body.SubscriptionData{SubString: "a > 1", ExpressionType: "SQL92"}}, "",
		map[string]string{"sysFlag": "6", "subscription": "a > 1", "expressionType": "SQL92"})
}

func TestForwardedPullSaysWhetherItsOffsetWasStored(t *testing.T) {
	for stored, want := range map[bool]string{false: "", true: "true"} {
		servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
			r, pull := newReplica(t, e, nil), codec.NewRequest(codec.ReqPullMessage)
			r.o.Services.DescribeMember = func(*codec.PullMessageHeader, reactor.Conn) clients.Member {
				return clients.Member{Stored: stored}
			}
			(&codec.PullMessageHeader{ConsumerGroup: []byte("g"), Topic: []byte("T")}).Encode(pull)
			require.Equal(t, want, r.Forwarded(pull, e.Connect()).Get(local.ExtForwardedStored))
		})
	}
}
