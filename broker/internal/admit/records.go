package admit

import (
	"skylark/codec"
	"skylark/internal/shared/access"
	"skylark/internal/shared/reqtable"
)

// AuthorizeMessageID is AuthorizeRecord for an offset message id.
func (l *Layer) AuthorizeMessageID(c *access.Caller, id, group string, action reqtable.Action) error {
	_, at, err := codec.ParseOffsetMsgID(id)
	if err != nil {
		return c.Deny("the message", "msgId is not an offset message id")
	}
	return l.AuthorizeRecord(c, at, group, action)
}

// AuthorizeRecord checks the topic of the record at a log offset. group, if not empty, is the group that gets the message.
// The refusal does not reveal what is at the offset. It may wait for the disk.
func (l *Layer) AuthorizeRecord(c *access.Caller, at codec.PhyOffset, group string, action reqtable.Action) error {
	if rec, ok := l.o.Record(at); ok && l.mayUse(c, &rec, group, action) {
		return nil
	}
	return c.DenyRecord(at, "message")
}

func (l *Layer) mayUse(c *access.Caller, rec *codec.Record, group string, action reqtable.Action) bool {
	return c.MayUse(rec, group, action, func() bool {
		filter := l.o.Retries.Extend(string(rec.Topic), group, nil)
		return filter != nil && filter.MatchRecord(rec)
	})
}

// authorizeEnd checks the topic of the half message that a request commits or rolls back.
func (l *Layer) authorizeEnd(c *access.Caller, at codec.PhyOffset, queueOffset codec.QueueOffset) error {
	if rec, ok := l.o.Record(at); ok && c.MayEnd(&rec, queueOffset) {
		return nil
	}
	return c.DenyRecord(at, "half message")
}
