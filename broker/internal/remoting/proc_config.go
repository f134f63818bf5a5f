package remoting

import (
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config/update"
	"skylark/reactor/rpc"
)

// configProcessor serves UPDATE_BROKER_CONFIG (25), GET_BROKER_CONFIG (26). In Java: AdminBrokerProcessor.
type configProcessor struct {
	settings    *update.Settings
	startMillis int64
}

func (p *configProcessor) get(*rpc.Request) response {
	version, err := body.Encode(&body.DataVersion{Timestamp: p.startMillis})
	if err != nil {
		return result(err)
	}
	return response{header: &codec.GetBrokerConfigResponseHeader{Version: string(version)},
		body: []byte(p.settings.Set.Describe())}
}

func (p *configProcessor) update(r *rpc.Request) response {
	p.settings.Change(r)
	return deferred
}
