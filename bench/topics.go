package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/ops"
)

// createBatch is how many topics one request makes.
const createBatch = 500

// makes tells whether a topic that is unknown is made.
func (o *Options) makes() bool { return o.Kind != Consume && o.Kind != Pop }

// topicName is the i-th topic's name.
func (o *Options) topicName(i int) string {
	if o.Topics <= 1 {
		return o.Topic
	}
	return fmt.Sprintf("%s_%05d", o.Topic, i)
}

// topicNames are all of them.
func (o *Options) topicNames() (names []string) {
	for i := range max(o.Topics, 1) {
		names = append(names, o.topicName(i))
	}
	return names
}

// topicsOf are those that a connection sends to: all connections together send to all topics, and no two share one
// unless there are more connections than topics.
func (o *Options) topicsOf(conn int) (names []string) {
	topics := max(o.Topics, 1)
	for i := conn % topics; i < topics; i += o.Conns {
		names = append(names, o.topicName(i))
	}
	return names
}

// topic is the one whose route stands for all: the last, so that the others were made before it.
func (t *target) topic() string { return t.o.topicName(max(t.o.Topics, 1) - 1) }

// createTopics makes all topics, or updates them, in batches; a broker that has no request for that
// gets them one by one.
func (t *target) createTopics(ctx context.Context, addr string) error {
	for batch := range slices.Chunk(t.o.topicNames(), createBatch) {
		var list []*body.TopicConfig
		for _, name := range batch {
			list = append(list, newTopic(name, int32(t.o.Queues)))
		}
		err := t.createMany(ctx, addr, codec.ReqUpdateAndCreateTopicList, &body.CreateTopicListRequestBody{TopicConfigList: list})
		if client.IsResponse(err, codec.RespRequestCodeNotSupported) {
			err = t.createEach(ctx, addr, list)
		} else if errors.Is(err, context.DeadlineExceeded) {
			err = fmt.Errorf("making %d topics: %w", len(list), err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// createMany sends a list of topics or groups, which may take longer than other requests.
func (t *target) createMany(ctx context.Context, addr string, code int, list any) error {
	ctx, cancel := context.WithTimeout(ctx, max(t.o.Timeout, routeWait))
	defer cancel()
	_, err := t.c.Do(ctx, addr, ops.BodyRequest(code, nil, list))
	return err
}

func (t *target) createEach(ctx context.Context, addr string, list []*body.TopicConfig) error {
	for _, c := range list {
		if err := t.c.CreateTopic(ctx, addr, c); err != nil {
			return fmt.Errorf("making topic %s: %w", c.TopicName, err)
		}
	}
	return nil
}

func newTopic(name string, queues int32) *body.TopicConfig {
	c := &body.TopicConfig{}
	c.SetDefaults()
	c.TopicName, c.ReadQueueNums, c.WriteQueueNums = name, queues, queues
	return c
}
