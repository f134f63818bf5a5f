package slave

import (
	"context"
	"fmt"

	"skylark/codec"
	"skylark/codec/body"
)

// FieldMappings is a field of GET_ALL_TOPIC_CONFIG among Skylark brokers. In a response it is the version of the static
// topics' mappings, which pages of topics lack. In a request it asks for those alone.
const FieldMappings = "skylarkMappings"

// syncMappings takes the mappings that came with the master's topics, or fetches them if their version has changed.
func (s *SlaveSynchronize) syncMappings(ctx context.Context, version string,
	w *body.TopicConfigAndMappingSerializeWrapper) error {
	if s.o.Statics == nil {
		return nil
	}
	if version != "" && version != s.o.Statics.Version() {
		req := codec.NewRequest(codec.ReqGetAllTopicConfig)
		req.Set(FieldMappings, version)
		answer, err := s.o.Client.Do(ctx, s.o.Master(), req)
		if w = new(body.TopicConfigAndMappingSerializeWrapper); err == nil {
			err = body.Decode(answer.Body, w)
		}
		if err != nil {
			return fmt.Errorf("slave: static topics: %w", err)
		}
	}
	if w.TopicQueueMappingDetailMap == nil {
		return nil
	}
	return s.o.Statics.Follow(w.TopicQueueMappingDetailMap, w.MappingDataVersion)
}
