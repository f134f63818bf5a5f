package clients

import (
	"skylark/broker/conn"
	"skylark/broker/internal/refusal"
	"skylark/codec"
	"skylark/codec/body"
)

// ConsumerIDs returns the client ids of a group's members.
func (svc *Service) ConsumerIDs(group string) ([]string, error) {
	if cg := svc.members.Get(group); cg != nil {
		if ids := cg.IDs(); len(ids) > 0 {
			return ids, nil
		}
	}
	return nil, refusal.New(codec.RespSystemError, "no consumer for this group, "+group)
}

func connections(clients []*conn.Client) []*body.Connection {
	out := make([]*body.Connection, 0, len(clients))
	for _, c := range clients {
		out = append(out, &body.Connection{ClientAddr: c.Conn.RemoteAddr().String(), ClientID: c.ID,
			Language: c.Language, Version: int32(c.Version)})
	}
	return out
}

// ConsumerConnections describes the members and subscriptions of a group.
func (svc *Service) ConsumerConnections(group string) (*body.ConsumerConnection, error) {
	cg := svc.members.Get(group)
	if cg == nil {
		return nil, refusal.Newf(codec.RespConsumerNotOnline, "the consumer group[%s] not online", group)
	}
	typ, from := cg.Type()
	answer := &body.ConsumerConnection{ConnectionSet: connections(cg.Clients()), ConsumeType: typ,
		ConsumeFromWhere: from, MessageModel: cg.Model(), SubscriptionConflict: cg.Conflict(),
		SubscriptionTable: map[string]*body.SubscriptionData{}}
	for t, s := range cg.Subscriptions() {
		d := s.Data
		if answer.SubscriptionConflict != "" && t != codec.RetryTopic(group) {
			// mqadmin and the dashboard print this text and do nothing else with it
			d.SubString += "  (MEMBERS SUBSCRIBE DIFFERENTLY: " + answer.SubscriptionConflict + ")"
		}
		answer.SubscriptionTable[t] = &d
	}
	return answer, nil
}

// ProducerConnections describes the members of a producer group.
func (svc *Service) ProducerConnections(group string) (*body.ProducerConnection, error) {
	clients := svc.o.Producers.Clients(group)
	if len(clients) == 0 {
		return nil, refusal.Newf(codec.RespSystemError, "the producer group[%s] not exist", group)
	}
	return &body.ProducerConnection{ConnectionSet: connections(clients)}, nil
}

// AllProducers describes the members of all producer groups.
func (svc *Service) AllProducers() *body.ProducerTableInfo {
	table := &body.ProducerTableInfo{Data: map[string][]*body.ProducerInfo{}}
	for _, g := range svc.o.Producers.Groups() {
		for _, c := range svc.o.Producers.Clients(g) {
			table.Data[g] = append(table.Data[g], &body.ProducerInfo{ClientID: c.ID, Language: c.Language,
				Version: int32(c.Version), RemoteIP: c.Conn.RemoteAddr().String(), LastUpdateTimestamp: c.LastUpdate})
		}
	}
	return table
}
