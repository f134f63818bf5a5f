package broker

import (
	"skylark/broker/internal/inside"
	"skylark/reactor"
)

func init() {
	inside.New = func(options any, h inside.Hooks) (*inside.Parts, error) {
		b, err := newBroker(options.(Options), h)
		if err != nil {
			return nil, err
		}
		return &inside.Parts{Broker: b, Options: &b.o, Log: b.log, Defaults: b.defaults, Access: b.access, Self: b.self,
			Server: b.server, Remoting: b.remoting, Stats: b.stats, Topics: b.topics, Statics: b.statics, Groups: b.groups,
			Offsets: b.offsets, Stale: b.stale, Filters: b.filters, Locks: b.locks, Modes: b.modes, Producers: b.producers,
			Requesters: b.requesters, Cold: b.cold, Registrar: b.registrar, StaticQueues: b.staticQueues, Clients: b.clients,
			Delivery: b.delivery, Mirrors: b.mirrors, Retire: b.retire, Receive: b.receive, Cluster: b.cluster,
			Consume: b.consume, Manage: b.manage, Recorder: b.latency, State: b.state.Log,
			LocalBackend: b.localBackend, StoreOptions: b.storeOptions, TakeLogSize: b.takeLogSize,
			Engine: func() reactor.Engine { return b.engine }}, nil
	}
}
