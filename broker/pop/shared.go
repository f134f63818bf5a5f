package pop

import (
	"fmt"
	"strconv"
	"strings"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/codec/fastjson"
	"skylark/internal/lightname"
	"skylark/internal/nested"
	"skylark/internal/tablelog"
)

// SharedOrder returns the state of orderly pops as the replicas of a group share it. A key is topic@group@queueId.
func (s *Service) SharedOrder() tablelog.Shared { return &s.order }

// orderEntry is a value of SharedOrder.
type orderEntry struct {
	Info *orderInfo `json:"info"`
}

func (t *orderTable) Watch(changed func()) { t.unshared.Watch(changed) }

func (t *orderTable) Changes() tablelog.Entries {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := tablelog.Entries{}
	for k := range t.unshared.Take() {
		e[k.progressName()] = t.table[k].encode()
	}
	return e
}

func (o *orderInfo) encode() []byte {
	if o == nil {
		return nil
	}
	return tablelog.JSON(&orderEntry{o})
}

func (t *orderTable) Snapshot() tablelog.Entries {
	e := tablelog.Entries{}
	t.each(func(k queueKey, o *orderInfo) { e[k.progressName()] = o.encode() })
	return e
}

// keyOf is the reverse of tableKey.
func keyOf(name string, queueID int32) queueKey {
	topic, group, _ := lightname.SplitKey(name)
	return queueKey{topic, group, queueID}
}

func (t *orderTable) Apply(changes tablelog.Entries) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.now() // an earlier step of the clock must not move these times
	for key, value := range changes {
		k, ok := parseProgressName(key)
		var e orderEntry
		if !ok || value != nil && (fastjson.Unmarshal(value, &e) != nil || !e.Info.valid()) {
			return fmt.Errorf("pop: the shared order entry %q cannot be read", key)
		}
		t.dirty = true
		t.set(k, e.Info)
	}
	return nil
}

// Shared returns the modes as the replicas of a group share them. A key is topic@group.
func (m *ModeManager) Shared() tablelog.Shared {
	return &tablelog.Small{Changed: &m.changed, All: m.entries, Set: m.apply}
}

func (m *ModeManager) entries() tablelog.Entries {
	e := tablelog.Entries{}
	for topic, groups := range m.Wrapper().MessageRequestModeMap {
		for group, mode := range groups {
			e[tableKey(queueKey{topic: topic, group: group})] = tablelog.JSON(mode)
		}
	}
	return e
}

func (m *ModeManager) apply(changes tablelog.Entries) error {
	d, err := tablelog.DeltaOf[*body.SetMessageRequestModeRequestBody](changes, body.DataVersion{})
	if err != nil {
		return err
	}
	w := m.Wrapper()
	for key := range d.Keys {
		k := keyOf(key, 0)
		nested.Inner(w.MessageRequestModeMap, k.topic)[k.group] = d.Set[key]
	}
	return m.Follow(&w)
}

func (k queueKey) progressName() string {
	return tableKey(k) + codec.TopicGroupSeparator + strconv.Itoa(int(k.queueID))
}

func parseProgressName(name string) (k queueKey, ok bool) {
	at := strings.LastIndex(name, codec.TopicGroupSeparator)
	topic, group, ok := lightname.SplitKey(name[:max(at, 0)])
	id, err := strconv.ParseInt(name[at+1:], 10, 32)
	k = queueKey{topic, group, int32(id)}
	return k, ok && err == nil && id >= 0 && k.progressName() == name
}

// restore takes an encoded entry from the log, unless that is nil or the table has a later one. It adds the acks that only
// the offset shows.
func (t *orderTable) restore(k queueKey, value []byte) {
	var e orderEntry
	logged := value != nil && fastjson.Unmarshal(value, &e) == nil && e.Info.valid()
	t.mu.Lock()
	defer t.mu.Unlock()
	switch old := t.table[k]; {
	case old == nil && !logged:
		return
	case !logged || old != nil && old.PopTime > e.Info.PopTime:
		e.Info = old
	case old != nil && old.PopTime == e.Info.PopTime:
		old.CommitBits |= e.Info.CommitBits
		e.Info = old
	}
	at := t.s.committed(k)
	ahead := len(e.Info.ackedFrom(at)) > 0 // then every ack was noted, and another kind of consumer has moved the offset
	for i := range e.Info.Offsets {
		if !ahead && e.Info.offset(i) < int64(at) { // acks in order have moved only the offset
			e.Info.CommitBits |= 1 << i
		}
	}
	t.set(k, e.Info)
	t.changed(k)
}
