package tablesync

import (
	"context"

	"skylark/client"
	"skylark/codec"
)

// ExtFromSlave marks the requests of GiveOffset, which would otherwise look like a tool's.
const ExtFromSlave = "skylarkFromSlave"

// GiveOffset commits on the master at addr an offset that a group has reached on a slave. For a static topic it is an offset
// of the queue as it is stored, so the master must not translate it.
func GiveOffset(ctx context.Context, c *client.Client, addr, group, topic string, queueID int32,
	at codec.QueueOffset) error {
	req := codec.NewRequest(codec.ReqUpdateConsumerOffset)
	codec.EncodeHeader(req, &codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: group, Topic: topic, QueueID: queueID,
		CommitOffset: at, TopicHeader: codec.TopicHeader{Logical: new(false)}})
	req.SetBool(ExtFromSlave, true)
	_, err := c.Do(ctx, addr, req)
	return err
}
