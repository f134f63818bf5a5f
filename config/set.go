package config

import (
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"skylark/internal/nearest"
	"skylark/internal/wording"
)

// Set is the configuration of one server: several structs fed by one file (Java's Configuration). Its
// snapshots are immutable and free to share; its methods are safe for concurrent use, except Load, which
// comes first.
type Set struct {
	running  atomic.Pointer[snapshot] // what the server works with
	view     atomic.Pointer[Snapshot] // the same, for a broker
	server   servers
	defaults snapshot

	mu      sync.Mutex
	next    snapshot          // what it will work with after a restart
	file    *File             // nil without -c
	sources []*File           // all that were loaded
	extra   map[string]string // keys of the file that nobody knows; printed and kept, as Java does
	changed map[string]string // applied since Load, for Text

	settle func(snapshot, *report) // once in Load: values that follow from others
	check  func(snapshot, *report) // after Load and before each Apply: values that must fit together
}

// snapshot holds pointers to configuration structs in the order in which Java registers them.
type snapshot []any

func newSet(server servers, objs ...any) *Set {
	s := &Set{server: server, defaults: snapshot(objs).clone(), next: objs, extra: map[string]string{},
		changed: map[string]string{}}
	s.publish(s.next)
	return s
}

func (s *Set) publish(sn snapshot) {
	s.running.Store(&sn)
	if s.server == inBroker {
		s.view.Store(&Snapshot{pick[BrokerConfig](sn), pick[MessageStoreConfig](sn), pick[OwnConfig](sn)})
	}
}

// Snapshot is a broker's settings at one moment. It never changes: an update publishes a new one.
type Snapshot struct {
	Broker *BrokerConfig
	Store  *MessageStoreConfig
	Own    *OwnConfig
}

// Snapshot returns the settings in force with one atomic load. It is nil unless the set is a broker's.
func (s *Set) Snapshot() *Snapshot { return s.view.Load() }

func (sn snapshot) clone() snapshot {
	out := make(snapshot, len(sn))
	for i, obj := range sn {
		out[i] = clone(obj)
	}
	return out
}

// fields yields every field with its struct, in Java's order. A key that several structs have comes once for each.
func (sn snapshot) fields(yield func(obj any, f field) bool) {
	for _, obj := range sn {
		for _, f := range schemaOf(obj).fields {
			if !yield(obj, f) {
				return
			}
		}
	}
}

func pick[T any](sn snapshot) *T {
	for _, obj := range sn {
		if t, ok := obj.(*T); ok {
			return t
		}
	}
	panic(fmt.Sprintf("BUG: config: this server has no %v", reflect.TypeFor[T]()))
}

// Get gives the running snapshot of one struct, as config.Get[config.BrokerConfig](set). Do not change it. It
// panics if the server has no such struct.
func Get[T any](s *Set) *T { return pick[T](*s.running.Load()) }

// Broker is Get[BrokerConfig].
func (s *Set) Broker() *BrokerConfig { return Get[BrokerConfig](s) }

// Store is Get[MessageStoreConfig].
func (s *Set) Store() *MessageStoreConfig { return Get[MessageStoreConfig](s) }

// Server is Get[NettyServerConfig].
func (s *Set) Server() *NettyServerConfig { return Get[NettyServerConfig](s) }

// Client is Get[NettyClientConfig].
func (s *Set) Client() *NettyClientConfig { return Get[NettyClientConfig](s) }

// Auth is Get[AuthConfig].
func (s *Set) Auth() *AuthConfig { return Get[AuthConfig](s) }

// Namesrv is Get[NamesrvConfig].
func (s *Set) Namesrv() *NamesrvConfig { return Get[NamesrvConfig](s) }

// Controller is Get[ControllerConfig].
func (s *Set) Controller() *ControllerConfig { return Get[ControllerConfig](s) }

// Own is Get[OwnConfig].
func (s *Set) Own() *OwnConfig { return Get[OwnConfig](s) }

// Override sets a value that the program knows better than any file, such as the name server of a standalone system,
// after Load and before the server starts. The server runs with it and Describe shows it; Text, which is what is saved,
// does not have it. An unknown key or a wrong value is a bug of ours.
func (s *Set) Override(key, value string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	running := s.running.Load().clone()
	s.next = s.next.clone() // it may share its structs with a published snapshot
	for _, sn := range []snapshot{s.next, running} {
		if known, want := sn.set(key, value); !known || want != nil {
			panic(fmt.Sprintf("BUG: config: %s=%s: known %v, %v", key, value, known, want))
		}
	}
	s.publish(running)
}

// set puts text into every struct that has the key. want is nil if all is well.
func (sn snapshot) set(key, text string) (known bool, want error) {
	for _, obj := range sn {
		if f, ok := schemaOf(obj).find(key); ok {
			known = true
			if w := f.set(obj, text); w != nil {
				want = w
			}
		}
	}
	return known, want
}

// field gives the last struct that has the key, which is the one Java prints, and its field.
func (sn snapshot) field(key string) (any, *field) {
	for _, obj := range slices.Backward(sn) {
		if f, ok := schemaOf(obj).find(key); ok {
			return obj, f
		}
	}
	return nil, nil
}

func (sn snapshot) mask(key, value string) string {
	if _, f := sn.field(key); f != nil {
		return f.mask(value)
	}
	return maskUnknown(key, value)
}

// maxHints bounds the unknown keys of one text for which a near one is looked for.
const maxHints = 20

// maskUnknown hides values of unknown keys that sound like secrets.
func maskUnknown(key, value string) string {
	low := strings.ToLower(key)
	for _, word := range []string{"password", "secret", "credential", "accesskey", "token"} {
		if strings.Contains(low, word) {
			return "******"
		}
	}
	return value
}

// unknown refuses a key. With hint it names the nearest known key, if one is near.
func (sn snapshot) unknown(key string, hint bool) error {
	if !hint {
		return wording.Errorf("unknown key")
	}
	var keys []string
	for _, f := range sn.fields {
		keys = append(keys, f.key)
	}
	return wording.Errorf("%s%v", "unknown key", nearest.HintText(key, keys))
}

// Describe is the answer to GET_BROKER_CONFIG and its kin: "key=value\n" lines of all structs, sorted, keys
// that several structs have once (the last one's, as Java merges them), unset strings left out, secrets
// hidden. It shows changes that wait for a restart.
func (s *Set) Describe() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make(map[string]string)
	for key, text := range s.extra {
		all[key] = maskUnknown(key, text)
	}
	for obj, f := range s.next.fields {
		text := f.shown(obj)
		if text == "" && f.def == "" {
			delete(all, f.key)
			continue
		}
		all[f.key] = text
	}
	var b strings.Builder
	for _, key := range slices.Sorted(maps.Keys(all)) {
		b.WriteString(key + "=" + all[key] + "\n")
	}
	return b.String()
}

// Lookup gives the value of one key as Describe shows it.
func (s *Set) Lookup(key string) (string, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if obj, f := s.next.field(key); f != nil {
		return f.shown(obj), true
	}
	text, ok := s.extra[key]
	return maskUnknown(key, text), ok
}

// Print writes "key=value" lines struct by struct in Java's order, as -p does; important leaves only the
// keys that Java marks, as -m does.
func (s *Set) Print(w io.Writer, important bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var b strings.Builder
	seen := make(map[string]bool)
	for obj, f := range s.next.fields {
		if !important || slices.Contains(importantKeys, f.key) && !seen[f.key] {
			b.WriteString(f.key + "=" + f.shown(obj) + "\n")
		}
		seen[f.key] = true
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// Text is what to save after Apply: the file as it was with the applied values in it, or those values alone
// if there was no file. Java writes every key instead; it reads either.
func (s *Set) Text() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.file.Edited(s.changed)
}
