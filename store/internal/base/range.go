package base

import (
	"path"
	"strconv"
	"strings"
)

func (r Range) Overlaps(other Range) bool { return r.From < other.To && other.From < r.To }
func (r Range) Len() int64                { return r.To - r.From }

// Range is [from, to) in a queue.
type Range struct{ From, To int64 }

// IsTopicDirName tells whether a topic may become the name of a directory. The broker refuses other names long before;
// a damaged record must not lead out of the store either.
func IsTopicDirName(topic string) bool {
	return topic != "" && topic != "." && topic != ".." && len(topic) <= 255 && !strings.ContainsAny(topic, "/\x00")
}

// QueueKey names a queue.
type QueueKey struct {
	Topic   string
	QueueID int32
}

// Dir is the directory of the queue below a directory of topics.
func (k QueueKey) Dir(root string) string {
	return path.Join(root, k.Topic, strconv.Itoa(int(k.QueueID)))
}
