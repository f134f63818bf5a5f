// Package retries separates the groups that share a retry topic.
//
// The name %RETRY%a_b_c stands for the POP retries of group a in topic b_c, for those of group a_b in topic c, and for the
// pull retries of group a_b_c. Java mixes them up. The names stay, because clients and Java brokers derive them. Each group
// has its own offset in the shared topic and skips the messages of the others.
package retries

import (
	"maps"
	"math"
	"slices"
	"strings"

	"skylark/broker/group"
	"skylark/broker/internal/msgprop"
	"skylark/broker/offset"
	"skylark/codec"
	"skylark/store"
)

// Options lists everything that the package uses.
type Options struct {
	Store   *store.MessageStore
	Groups  *group.Manager
	Offsets *offset.Manager
}

// Filters creates message filters for retry topics.
type Filters struct{ o Options }

// New returns a Filters.
func New(o Options) *Filters { return &Filters{o} }

// retryFilter leaves out the messages of a retry topic that belong to another group or to a deleted topic.
type retryFilter struct {
	*Filters
	inner       store.MessageFilter // may be nil
	name, group string
	topic       string // that the group pops; "" if name is its pull retry topic
}

// Extend extends a filter, which may be nil, for a group that reads one of its own retry topics. Other readers, such
// as tools, see everything.
func (f *Filters) Extend(name, group string, inner store.MessageFilter) store.MessageFilter {
	rest, ok := strings.CutPrefix(name, codec.RetryTopicPrefix)
	if !ok {
		return inner
	}
	if rest == group {
		return &retryFilter{f, inner, name, group, ""}
	}
	if topic := codec.NormalTopicOf(name, group); topic != name {
		return &retryFilter{f, inner, name, group, topic}
	}
	return inner
}

// MatchQueueEntry implements store.MessageFilter.
func (f *retryFilter) MatchQueueEntry(tagsCode int64) bool {
	return f.inner == nil || f.inner.MatchQueueEntry(tagsCode)
}

// NeedsRecord implements store.MessageFilter.
func (f *retryFilter) NeedsRecord() bool { return true }

// MatchRecord implements store.MessageFilter.
func (f *retryFilter) MatchRecord(rec *codec.Record) bool {
	topic := f.topic
	if topic == "" {
		from, _ := rec.Property(codec.PropRetryTopic)
		topic = string(from)
	}
	return rec.PhyOffset >= f.o.Store.DeletedBefore(topic) && f.owns(rec) &&
		(f.inner == nil || !f.inner.NeedsRecord() || f.inner.MatchRecord(rec))
}

func (f *retryFilter) owns(rec *codec.Record) bool {
	if codec.IsPopRetryTopicV2(f.name) || !strings.Contains(f.name, "_") {
		return true
	}
	// POP returns a message with the broker as its born host. A pull retry keeps its producer and names its topic.
	_, retried := rec.Property(codec.PropRetryTopic)
	if rec.BornHost != rec.StoreHost {
		return f.topic == "" || !retried
	}
	if group, ok := rec.Property(msgprop.OriginGroup); ok {
		return string(group) == f.group
	}
	if delayedFor, _ := rec.Property(codec.PropRealTopic); retried && string(delayedFor) == f.name {
		return f.topic == ""
	}
	if f.topic == "" {
		return retried && len(f.poppersOf(f.name)) == 0
	}
	return strings.Count(f.name, "_") == 1 || f.ownsUnnamed(rec)
}

// ownsUnnamed judges a POP retry that does not name its group, by who has consumed anything and by where the index finds the
// original. In doubt the message is delivered. It may wait for the disk.
func (f *retryFilter) ownsUnnamed(rec *codec.Record) bool {
	others := f.poppersOf(f.name)
	_, consumed := others[f.group]
	if delete(others, f.group); len(others) == 0 || !consumed {
		return len(others) == 0
	}
	key, _ := rec.Property(codec.PropUniqKey)
	has := func(topic string) bool {
		found, _, _ := f.o.Store.QueryByKey(topic, string(key), 1, 0, math.MaxInt64)
		return len(found) > 0
	}
	return has(f.topic) || !slices.ContainsFunc(slices.Collect(maps.Values(others)), has)
}

// poppersOf maps the groups whose POP retry topic has a name to their topics, if they have consumed anything there.
func (f *Filters) poppersOf(name string) map[string]string {
	out := map[string]string{}
	rest := strings.TrimPrefix(name, codec.RetryTopicPrefix)
	for i := range len(rest) {
		if rest[i] != '_' {
			continue
		}
		for _, at := range f.o.Offsets.Offsets(rest[:i], rest[i+1:]) {
			if at > 0 {
				out[rest[:i]] = rest[i+1:]
			}
		}
	}
	return out
}

// Shared reports whether a POP retry topic of group may hold the retries of another group too. It must then
// outlive the topic that group pops.
func (f *Filters) Shared(name, group string) bool {
	rest := strings.TrimPrefix(name, codec.RetryTopicPrefix)
	for i := range len(rest) { // a crash may have taken the other group's offsets, but not its check points
		if rest[i] == '_' && rest[:i] != group && f.o.Groups.Get(rest[:i]) != nil && !codec.IsPopRetryTopicV2(name) {
			return true
		}
	}
	others := f.poppersOf(name)
	delete(others, group)
	return len(others) > 0 || f.o.Groups.Get(rest) != nil
}
