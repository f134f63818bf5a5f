package lite

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"maps"
	"slices"

	"skylark/codec"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
)

// subscription is an entry of the shared table. name is a key of Service.listeners.
type subscription struct {
	clientKey
	name string
}

// keyFormat takes the group, the client id and the name.
const keyFormat = "%q %q %q"

var present = []byte("{}")

// Watch implements tablelog.Shared. A client that repeats its subscriptions changes nothing.
func (svc *Service) Watch(changed func()) { svc.unshared.Watch(changed) }

// Changes implements tablelog.Shared.
func (svc *Service) Changes() tablelog.Entries { return svc.entries(svc.unshared.Take()) }

// Snapshot implements tablelog.Shared.
func (svc *Service) Snapshot() tablelog.Entries {
	return svc.entries(func(yield func(subscription) bool) {
		for key, s := range svc.subscribers {
			for name := range s.queues {
				if !yield(subscription{key, name}) {
					return
				}
			}
		}
	})
}

// entries runs which with mu. It encodes without, because the dispatch takes that lock.
func (svc *Service) entries(which iter.Seq[subscription]) tablelog.Entries {
	values, encoded := map[subscription][]byte{}, tablelog.Entries{}
	svc.mu.Lock()
	for sub := range which {
		values[sub] = nil
		if s := svc.subscribers[sub.clientKey]; s != nil && s.queues[sub.name] {
			values[sub] = present
		}
	}
	svc.mu.Unlock()
	for sub, value := range values {
		encoded[fmt.Sprintf(keyFormat, sub.group, sub.id, sub.name)] = value
	}
	return encoded
}

// Apply implements tablelog.Shared. It checks no limit, since the master has done that.
func (svc *Service) Apply(changes tablelog.Entries) error {
	for key, value := range changes {
		var sub subscription
		if _, err := fmt.Sscanf(key, keyFormat, &sub.group, &sub.id, &sub.name); err != nil {
			return fmt.Errorf("lite: the subscription %s: %w", key, err)
		}
		svc.set(sub, value != nil)
	}
	return nil
}

func (svc *Service) set(sub subscription, subscribed bool) {
	parent, _, ok := codec.SplitLiteQueue(sub.name)
	if !ok {
		parent = sub.name
	}
	svc.mu.Lock()
	defer svc.mu.Unlock()
	if s := svc.subscribers[sub.clientKey]; subscribed {
		s = svc.subscriberOf(sub.clientKey, parent)
		svc.add(s, sub.name)
		s.inherit()
	} else if s != nil && s.queues[sub.name] {
		svc.remove(s, sub.name)
	}
}

// inherit forgets what only the master that serves a subscriber can know. The caller holds mu.
func (s *subscriber) inherit() {
	s.via, s.synced, s.member, s.dormant, s.ready = nil, 0, true, true, nil
	clear(s.isReady)
}

// stopFile is the content of Options.File.
type stopFile struct {
	Millis        int64    `json:"millis"`
	Subscriptions []string `json:"subscriptions"`
}

// Save keeps the subscriptions for the next start. It is called when no request runs any more.
func (svc *Service) Save() {
	f := stopFile{svc.o.Clock.Millis(), slices.Sorted(maps.Keys(svc.Snapshot()))}
	if len(f.Subscriptions) == 0 {
		return
	}
	data, _ := json.Marshal(f) // it has only strings and a number
	if err := vfs.WriteFileAtomic(svc.o.FS, svc.o.File, data, false); err != nil {
		svc.o.Log.Warn("lite subscriptions not written; clients will repeat them", "error", err)
	}
}

// Load takes what Save has written, unless that has expired. It removes the file, which later changes would outdate.
func (svc *Service) Load() {
	data, err := vfs.ReadFile(svc.o.FS, svc.o.File)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	var f stopFile
	err = errors.Join(err, json.Unmarshal(data, &f), svc.o.FS.Remove(svc.o.File))
	if err == nil && svc.o.Clock.Millis()-f.Millis <= svc.o.Config.Broker().LiteSubscriptionCheckTimeoutMills {
		all := tablelog.Entries{}
		for _, key := range f.Subscriptions {
			all[key] = present
		}
		err = svc.Apply(all)
	}
	if err != nil {
		svc.o.Log.Warn("lite subscriptions not read; clients will repeat them", "file", svc.o.File, "error", err)
	}
}
