package registry

import (
	"context"
	"errors"
	"time"

	"skylark/codec"
	"skylark/codec/body"
)

// QueryTimeout bounds a query to another server.
const QueryTimeout = 3 * time.Second

// ErrNoRoute means that no name server could be asked.
var ErrNoRoute = errors.New("broker: no route")

// Route asks the name servers for a topic, one after the other.
func (r *Registrar) Route(topicName string) (*body.TopicRouteData, error) {
	ctx, cancel := context.WithTimeout(r.ctx, QueryTimeout)
	defer cancel()
	err := ErrNoRoute
	for _, addr := range r.servers.Addrs() {
		req := codec.NewRequest(codec.ReqGetRouteInfoByTopic)
		codec.EncodeHeader(req, &codec.GetRouteInfoRequestHeader{Topic: topicName})
		var answer *codec.Command
		if answer, err = r.client.Do(ctx, addr, req); err != nil {
			continue
		}
		var route body.TopicRouteData
		if err = body.Decode(answer.Body, &route); err == nil {
			return &route, nil
		}
	}
	return nil, err
}
