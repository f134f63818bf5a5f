package brokertest

import (
	"skylark/codec"
	"skylark/codec/body"
)

func (p *Peer) GroupAttribute(key, value string) *codec.Command {
	g := body.NewSubscriptionGroupConfig("g")
	g.Attributes = map[string]string{key: value}
	return p.CallJSON(codec.ReqUpdateAndCreateSubscriptionGroup, nil, g)
}
