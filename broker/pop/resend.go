package pop

import (
	"fmt"

	"skylark/codec"
)

// Resend copies a dead letter into the retry topic that a group reads when it pops topic, with no attempts counted.
func (s *Service) Resend(rec *codec.Record, topic, group string) error {
	m := rec.Message()
	m.Topic, m.QueueID, m.ReconsumeTimes = s.RetryTopics(topic, group)[0], 0, 0
	m.BornHost, m.StoreHost = s.o.StoreHost(), s.o.StoreHost()
	m.Properties = codec.RemoveProperty(nil, rec.Properties, codec.PropRetryTopic, codec.PropDLQOriginTopic,
		codec.PropDLQOriginMessageID)
	m.Properties = retryProperties(m, group, rec.Properties)
	if err := s.o.MakeTopic(m.Topic); err != nil {
		return err
	}
	put, alive := s.o.Forward(m, topic, rec.PhyOffset)
	if !alive {
		return fmt.Errorf("pop: topic %s was deleted after this message", topic)
	}
	return s.appended(m, &put)
}
