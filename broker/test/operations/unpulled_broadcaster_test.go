package operations_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
)

// Java's lite pull consumer often takes its queues only 20 s after its start and its first heartbeat.
func TestLiteBroadcasterThatStopsBeforeItsFirstPullMissesNothing(t *testing.T) {
	for name, create := range map[string]func(*fleet){
		"plain": func(f *fleet) { f.a.CreateTopic("T", 2, 6) },
		"static": func(f *fleet) { // its only queue here is the logical queue 1
			Permitted(f, f.a.Do(StaticRequest(f.T, "T", 1, 1, func(_ *codec.CreateTopicRequestHeader,
				d *body.TopicQueueMappingDetail) {
				d.TotalQueues, d.HostedQueues = 2, map[int32][]body.LogicQueueMappingItem{1: d.HostedQueues[0]}
			})))
		},
	} {
		t.Run(name, func(t *testing.T) { stopBeforeTheFirstPull(t, create) })
	}
}

func stopBeforeTheFirstPull(t *testing.T, create func(*fleet)) {
	twoBrokers(t, "", func(f *fleet) {
		create(f)
		f.a.MustSend("T", 1, "", "old")
		Elapse(3 * time.Minute)
		p, data := f.a.Dial(), Consumer(f, "all", time.Now().UnixMilli(), "T *")
		data.MessageModel, data.ConsumeType = body.Broadcasting, body.ConsumeActively
		data.ConsumeFromWhere = body.FromLastOffset
		p.Beat("c", data)
		Elapse(time.Second)
		f.a.MustSend("T", 1, "", "while it runs")
		p.Close()
		f.a.MustSend("T", 1, "", "while it is stopped")
		Elapse(3 * time.Minute)
		f.a = f.a.Kill()
		require.Equal(f, []string{"while it runs", "while it is stopped"},
			restarted{"c", body.ConsumeActively, unlisted}.read(f, f.a))
		require.Empty(f, restarted{"new", body.ConsumeActively, unlisted}.read(f, f.a))
	})
}

func TestBroadcasterThatStopsBeforeItsTopicExistsMissesNothing(t *testing.T) {
	for name, c := range map[string]restarted{
		"push": {"c", body.ConsumePassively, unlisted}, "lite": {"c", body.ConsumeActively, unlisted},
		"push, and another broker has the topic too": {"c", body.ConsumePassively, noOffset},
	} {
		t.Run(name, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				beatAndStop(f, f.b, c.kind)
				f.b = f.b.Kill()
				f.b.CreateTopic("T", 2, 6)
				f.b.MustSend("T", 1, "", "first")
				Elapse(2 * time.Hour)
				f.b.MustSend("T", 1, "", "second")
				Elapse(3 * time.Minute)
				require.Empty(f, restarted{"new", c.kind, c.older}.read(f, f.b))
				require.Equal(f, []string{"first", "second"}, c.read(f, f.b))
			})
		})
	}
}

func TestHeirOfABroadcasterThatWasOlderThanItsTopicGetsNoHistory(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		c := restarted{"c", body.ConsumePassively, unlisted}
		beatAndStop(f, f.b, c.kind)
		f.b.CreateTopic("T", 2, 6)
		f.b.MustSend("T", 1, "", "first")
		Elapse(3 * time.Minute)
		require.Equal(f, []string{"first"}, c.read(f, f.b))
		startPusher(f.T, f.b, c.id, body.FromLastOffset).settle()
		require.Empty(f, c.read(f, f.b))
	})
}

// beatAndStop is a run of the broadcasting consumer c that ends before it has pulled.
func beatAndStop(f *fleet, b *Instance, kind body.ConsumeType) {
	p, data := b.Dial(), Consumer(f, "all", time.Now().UnixMilli(), "T *")
	defer p.Close()
	data.MessageModel, data.ConsumeType, data.ConsumeFromWhere = body.Broadcasting, kind, body.FromLastOffset
	p.Beat("c", data)
}
