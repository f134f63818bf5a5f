package remoting

import (
	"encoding/json"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/config/update"
	"skylark/internal/shared/insight"
	"skylark/reactor/rpc"
)

// configProcessor serves UPDATE_BROKER_CONFIG (25), GET_BROKER_CONFIG (26). In Java: AdminBrokerProcessor.
type configProcessor struct {
	settings    *update.Settings
	startMillis int64
}

func (p *configProcessor) get(r *rpc.Request) response {
	version, err := body.Encode(&body.DataVersion{Timestamp: p.startMillis})
	if err != nil {
		return result(err)
	}
	resp := response{header: &codec.GetBrokerConfigResponseHeader{Version: string(version)},
		body: []byte(p.settings.Set.Describe())}
	if r.Cmd.Get(insight.FieldDepartures) == "" {
		return resp
	}
	var d insight.Departures
	d.Defaults, d.InForce = p.settings.Set.Departures()
	text, err := json.Marshal(d)
	return resp.with(insight.FieldDepartures, string(text)).unless(err)
}

func (p *configProcessor) update(r *rpc.Request) response {
	p.settings.Change(r)
	return deferred
}
