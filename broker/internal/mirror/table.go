package mirror

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"strings"
	"sync"
	"sync/atomic"

	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/internal/shared/referral"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
	"skylark/store"
)

// definition is what an operator has said of a mirror.
type definition struct {
	Spec      insight.MirrorSpec `json:"spec"`
	Number    int64              `json:"number"` // in its marks
	Login     []byte             `json:"login"`  // sealed
	Paused    bool               `json:"paused,omitempty"`
	Forced    bool               `json:"forced,omitempty"`
	Closed    bool               `json:"closed,omitempty"`
	Transport referral.Transport `json:"transport,omitzero"` // of Login, for a mirror that routes
	// Covered are the source's broker names that some broker here mirrors, or that the operator has left out.
	// It is nil in a mirror of an earlier release, until that is upgraded.
	Covered []string `json:"covered,omitempty"`
	// Retired says that the source's broker takes no sends, and that all of it was copied.
	Retired bool `json:"retired,omitempty"`
	// Unproven counts the topics of a retired source whose final sweep has not ended.
	Unproven int `json:"unproven,omitempty"`
	// HidesRetries is mayHideRetries of a retired source.
	HidesRetries bool `json:"hidesRetries,omitempty"`
	// Finished says that nothing waited at the source at the last look.
	Finished      bool  `json:"finished,omitempty"`
	AckWaitMillis int64 `json:"ackWaitMillis,omitempty"` // of the switch
	// Fence is from newFence, for a mirror that routes.
	Fence string `json:"fence,omitempty"`
	// Aborted says that a switch was taken back, which a replica of the source may have missed.
	Aborted bool `json:"aborted,omitempty"`
	// CompleteUntil comes with a forced promotion; see insight.MirrorChange.
	CompleteUntil *int64 `json:"completeUntil,omitempty"`
	// Users is empty without --copy-users. It is true for those that both sites share, and false for those that were left out.
	Users map[string]bool `json:"users,omitempty"`
}

// topicState is a topic of a mirror. Its slices are never modified.
type topicState struct {
	State insight.MirrorState `json:"state"`
	// Since is the end of the log when the topic was taken in. A later deletion voids the rest.
	Since  codec.PhyOffset `json:"since"`
	Queues []queueState    `json:"queues"`
	// Undeleted says that no deletion had the offset Since then. One that has it now came later, with no record in between.
	Undeleted bool `json:"undeleted,omitempty"`
	// Deleted is the source's log offset up to which deletions concern earlier topics of this name, or nil if it lists none.
	Deleted *codec.PhyOffset `json:"deleted,omitempty"`
	// Batch is the queue.type BatchCQ at the source.
	Batch bool `json:"batch,omitempty"`
	// Lite is the message.type LITE at the source.
	Lite bool `json:"lite,omitempty"`
	// Inherited are the keys of the attributes that came from the source.
	Inherited []string `json:"inherited,omitempty"`
	// Offsets are those that the source's groups had a short while ago. After the promotion they count as the queues
	// here do. A lower one means a reset.
	Offsets map[string]map[int32]codec.QueueOffset `json:"offsets,omitempty"`
	// Adopted, for the source's half messages, is where the first that was adopted stands in this broker's half queue.
	Adopted *codec.QueueOffset `json:"adopted,omitempty"`
	// Local are the groups that have moved their offsets here.
	Local []string `json:"local,omitempty"`
	// Skipped counts the offsets at which the source has served no message.
	Skipped int64 `json:"skipped,omitempty"`
	// Needed is the number of queues up to the last removed one in which the source has messages, or 0.
	Needed int32 `json:"needed,omitempty"`
	// Proven says that the final sweep has found no removed queue with messages.
	Proven bool `json:"proven,omitempty"`
	// ForcedAt is the end of the log when a forced promotion began.
	ForcedAt codec.PhyOffset `json:"forcedAt,omitempty"`
}

// voidFrom is the least log offset of a deletion here that came after the topic was taken in.
func (t topicState) voidFrom() codec.PhyOffset {
	if t.Undeleted {
		return t.Since
	}
	return t.Since + 1
}

type queueState struct {
	// Start is where this mirror began to write.
	Start codec.QueueOffset `json:"start,omitempty"`
	// Foreign says that the messages before Start need not be the source's.
	Foreign bool `json:"foreign,omitempty"`
	// Expired says that the source served nothing before Start.
	Expired bool `json:"expired,omitempty"`
	// Cut is the offset up to which source and target count alike, once the queue takes other messages too.
	Cut codec.QueueOffset `json:"cut,omitempty"`
	// Common is where that begins. Nothing before it was compared, so the records here may be others.
	Common codec.QueueOffset `json:"common,omitempty"`
	// Next was the position when the queue here ended at Scan.
	Next codec.QueueOffset `json:"next,omitempty"`
	Scan codec.QueueOffset `json:"scan,omitempty"`
	// SourceEnd and LastTime are the report of a forced promotion.
	SourceEnd codec.QueueOffset `json:"sourceEnd,omitempty"`
	LastTime  int64             `json:"lastTime,omitempty"`
}

// exact reports whether the mirror is the only writer, and keeps the source's offsets.
func (t topicState) exact() bool { return t.State == insight.Mirrored || t.State == insight.Promoting }

// opens reports whether the last step of a promotion is due.
func (t topicState) opens() bool { return t.State == insight.Opening || t.State == insight.Releasing }

func (t topicState) copies() bool { return t.State != insight.Releasing && t.State != insight.Detached }

func (t topicState) readOnly() bool { return t.exact() || t.opens() }

// ordinary is false for the topics that are not promoted by themselves.
func (t topicState) ordinary() bool { return t.State != insight.Following && t.State != insight.Held }

// record is all that is stored of a mirror. It is never modified once it is published.
type record struct {
	definition
	progress progress
	topics   map[string]topicState
	groups   map[string]groupState
	referral *referral.Referral // nil without Spec.RouteToSource
}

// ended reports whether nothing more is wanted from the source.
func (r *record) ended() bool {
	wanted := r.has(func(t topicState) bool { return t.ordinary() && t.copies() })
	return !wanted && (r.Forced || r.Closed && r.has(topicState.ordinary))
}

// leaving reports whether a promotion has begun.
func (r *record) leaving() bool {
	return r.Closed || r.referral.Moving() ||
		r.has(func(t topicState) bool { return t.ordinary() && t.State != insight.Mirrored })
}

// has reports whether any topic passes a test.
func (r *record) has(test func(topicState) bool) bool {
	for _, t := range r.topics {
		if test(t) {
			return true
		}
	}
	return false
}

// view is the decoded table. It is never modified once it is published.
type view struct {
	entries    tablelog.Entries
	lastNumber int64
	mirrors    map[string]*record
	readOnly   map[string]string // the mirror of each topic that takes no sends
	fenced     map[string]fence
	void       map[string]codec.PhyOffset
	routed     string // the mirror with a referral
}

// The keys of the entries; see docs/internals/replication-formats.md.
const numberKey = "n"

func definitionKey(mirror string) string   { return "m/" + mirror }
func progressKey(mirror string) string     { return "p/" + mirror }
func topicKey(mirror, topic string) string { return "t/" + mirror + "/" + topic }
func referralKey(mirror string) string     { return "r/" + mirror }
func groupKey(mirror, group string) string { return "g/" + mirror + "/" + group }
func fenceKey(topic string) string         { return "f//" + topic }
func voidKey(topic string) string          { return "v//" + topic }

// with returns v after changes.
func (v *view) with(changes tablelog.Entries) (*view, error) {
	next := &view{tablelog.Entries{}, v.lastNumber, map[string]*record{}, map[string]string{}, maps.Clone(v.fenced),
		maps.Clone(v.void), ""}
	maps.Copy(next.entries, v.entries)
	maps.Copy(next.mirrors, v.mirrors)
	next.entries.Apply(changes)
	for key, value := range changes {
		if err := next.set(v, key, value); err != nil {
			return nil, fmt.Errorf("entry %q: %w", key, err)
		}
	}
	for name, r := range next.mirrors {
		if next.entries[definitionKey(name)] == nil {
			delete(next.mirrors, name)
			continue
		}
		if r.referral != nil {
			next.routed = name
		}
		for topic, t := range r.topics {
			if t.readOnly() {
				next.readOnly[topic] = name
			}
		}
	}
	return next, nil
}

func decode[T any](value []byte) (v T, err error) {
	if value != nil {
		err = json.Unmarshal(value, &v)
	}
	return v, err
}

func decodeInto[T any](m *map[string]T, key string, value []byte) (err error) {
	if *m == nil {
		*m = map[string]T{}
	}
	if (*m)[key], err = decode[T](value); value == nil {
		delete(*m, key)
	}
	return err
}

// set decodes an entry into a view that shares its unchanged records with old.
func (v *view) set(old *view, key string, value []byte) (err error) {
	if key == numberKey {
		v.lastNumber, err = decode[int64](value)
		return err
	}
	kind, rest, _ := strings.Cut(key, "/")
	name, topic, _ := strings.Cut(rest, "/")
	r := v.mirrors[name]
	if r == nil {
		r = &record{topics: map[string]topicState{}}
	} else if r == old.mirrors[name] {
		r = &record{r.definition, r.progress, maps.Clone(r.topics), maps.Clone(r.groups), r.referral}
	}
	switch v.mirrors[name] = r; kind {
	case "m":
		r.definition, err = decode[definition](value)
	case "p":
		r.progress, err = decode[progress](value)
	case "t":
		err = decodeInto(&r.topics, topic, value)
	case "r":
		r.referral, err = decode[*referral.Referral](value)
	case "g":
		err = decodeInto(&r.groups, topic, value)
	case "f":
		err = decodeInto(&v.fenced, topic, value)
	case "v":
		err = decodeInto(&v.void, topic, value)
	}
	return err
}

// table keeps the mirrors in a file, and shares them with the replicas.
type table struct {
	fs       vfs.FS
	file     string
	store    *store.MessageStore
	mu       sync.Mutex // serializes changes
	view     atomic.Pointer[view]
	starting atomic.Pointer[view] // the next view, while its queues are made
	changed  tablelog.Signal
}

func (t *table) load(fsys vfs.FS, dir string, st *store.MessageStore) error {
	t.fs, t.file, t.store = fsys, path.Join(dir, "mirrors.json"), st
	data, err := vfs.ReadFile(fsys, t.file)
	var stored map[string]json.RawMessage
	if err == nil {
		err = json.Unmarshal(data, &stored)
	}
	entries := tablelog.Entries{}
	for key, value := range stored {
		entries[key] = value
	}
	v := &view{}
	if err == nil {
		v, err = v.with(entries)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s: %w; remove the file, and create the mirrors again unless a replica has them", t.file, err)
	}
	t.view.Store(v)
	return nil
}

// edit is a set of changes.
type edit tablelog.Entries

func (e edit) put(key string, value any) { e[key], _ = json.Marshal(value) } // plain structs

// change lets f derive changes from the current view, and makes them durable. The log is flushed first, because positions
// pass over its records.
func (t *table) change(f func(v *view, e edit) error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	v, e := t.view.Load(), edit{}
	if err := f(v, e); err != nil {
		return err
	}
	maps.DeleteFunc(e, func(key string, value []byte) bool { return string(v.entries[key]) == string(value) })
	if len(e) == 0 {
		return nil
	}
	if err := t.store.Flush(); err != nil {
		return err
	}
	defer t.changed.Raise()
	return t.apply(tablelog.Entries(e))
}

// applying returns a step that makes changes which do not depend on the view.
func (t *table) applying(changes edit) func() error {
	return func() error { return t.change(func(_ *view, e edit) error { maps.Copy(e, changes); return nil }) }
}

// redefine changes the definition of a mirror.
func (t *table) redefine(name string, f func(*definition)) error {
	return t.change(func(v *view, e edit) error {
		d := v.mirrors[name].definition
		f(&d)
		e.put(definitionKey(name), d)
		return nil
	})
}

// apply is called with mu.
func (t *table) apply(changes tablelog.Entries) error {
	next, err := t.view.Load().with(changes)
	if err != nil {
		return err
	}
	if err := t.startQueues(next, changes); err != nil {
		return err
	}
	stored := make(map[string]json.RawMessage, len(next.entries))
	for key, value := range next.entries {
		stored[key] = value
	}
	data, err := json.Marshal(stored)
	if err == nil {
		err = vfs.WriteSecret(t.fs, t.file, data)
	}
	if err == nil {
		t.view.Store(next)
	}
	return err
}

// startQueues makes the empty queues of changed topics begin where the source's do. No record may ever tell a replica that.
func (t *table) startQueues(v *view, changes tablelog.Entries) (err error) {
	t.starting.Store(v)
	defer t.starting.Store(nil)
	ends := map[codec.PhyOffset][]store.QueueEnd{}
	for name, r := range v.mirrors {
		for topic, state := range r.topics {
			if state.State == insight.Held || changes[topicKey(name, topic)] == nil {
				continue
			}
			for id, q := range state.Queues {
				if q.Start > 0 {
					at := state.voidFrom()
					ends[at] = append(ends[at], store.QueueEnd{Topic: topic, QueueID: int32(id), Next: q.Start})
				}
			}
		}
	}
	for voidFrom, list := range ends {
		err = errors.Join(err, t.store.ContinueQueues(list, voidFrom))
	}
	return err
}

func (t *table) shared() tablelog.Shared {
	return &tablelog.Small{Changed: &t.changed,
		All: func() tablelog.Entries { return maps.Clone(t.view.Load().entries) },
		Set: func(changes tablelog.Entries) error {
			t.mu.Lock()
			defer t.mu.Unlock()
			return t.apply(changes)
		}}
}
