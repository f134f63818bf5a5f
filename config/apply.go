package config

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"skylark/internal/textenc"
)

// Change is one value that Apply changed. Old and New are as Describe shows them.
type Change struct {
	Key  string
	Old  string
	New  string
	Live bool // in force now; else after a restart
	// NoEffect says why the new value does nothing; it is empty for a key that works.
	NoEffect string
}

// Changes are sorted by key.
type Changes []Change

// RestartKeys are the keys that take effect only after a restart.
func (cs Changes) RestartKeys() []string {
	var keys []string
	for _, c := range cs {
		if !c.Live && c.NoEffect == "" {
			keys = append(keys, c.Key)
		}
	}
	return keys
}

// alwaysForbidden are Java's own additions to configBlackList. The fixed keys are forbidden besides.
var alwaysForbidden = []string{
	"brokerConfigPath", "rocketmqHome", "configBlackList", "configStorePath", "kvConfigPath",
}

// BlackList reads a configBlackList value: keys with ';' between. The keys that are forbidden anyway need
// not be in it.
func BlackList(text string) []string {
	return textenc.SplitList(text, ";")
}

// Apply changes values at run time, all or none: UPDATE_BROKER_CONFIG and its kin. blackList names keys
// that must not change; paths, credentials and TLS keys never may, nor those of Java's built-in list. The
// error is a ForbiddenError (answer NO_PERMISSION) or a Problems that names each unknown key and each value
// of the wrong type or range (INVALID_PARAMETER). Keys are taken exactly as written; values are trimmed.
// The result leaves out keys that had their value already. The caller saves Text.
func (s *Set) Apply(changes map[string]string, blackList []string) (Changes, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	keys := slices.Sorted(maps.Keys(changes))
	if err := s.forbidden(keys, blackList); err != nil {
		return nil, err
	}
	next := s.next.clone()
	rep := &report{}
	for _, key := range keys {
		known, want := next.set(key, strings.TrimSpace(changes[key]))
		if !known {
			want = next.unknown(key, len(rep.bad) < maxHints)
		}
		if host := strings.TrimSpace(changes[key]); known && key == "brokerIP1" && host != "" && !isHost(host) {
			want = errors.New("want a host name or an IP address, without a port")
		}
		if want != nil {
			rep.add(key, changes[key], want)
		}
	}
	if len(rep.bad) == 0 {
		s.check(next, rep)
		s.checkSupport(next, rep)
	}
	running := s.running.Load().clone()
	if len(rep.bad) == 0 {
		for _, key := range keys {
			if obj, f := next.field(key); isLive(f, running, next) {
				running.set(f.key, f.get(obj))
			}
		}
		s.check(running, rep) // the live values must also fit those that stay until a restart
	}
	if len(rep.bad) > 0 {
		return nil, rep.err()
	}
	return s.takeOver(keys, running, next), nil
}

// isLive reports whether the value that next has for f can take effect at once.
func isLive(f *field, running, next snapshot) bool {
	switch f.key {
	case "brokerRole": // without a controller, a master can change whether it waits for its slaves
		return !pick[BrokerConfig](running).EnableControllerMode &&
			pick[MessageStoreConfig](running).BrokerRole != Slave && pick[MessageStoreConfig](next).BrokerRole != Slave
	case "brokerIP1": // controllers know a replica by the address of its start
		return !pick[BrokerConfig](running).EnableControllerMode
	case "enableConsumeQueueExt": // only a start opens the files
		return !pick[MessageStoreConfig](next).EnableConsumeQueueExt
	}
	return f.live
}

func (s *Set) forbidden(keys, blackList []string) error {
	var bad []string
	for _, key := range keys {
		name := key
		fixed := slices.Contains(alwaysForbidden, key) || s.server == inProxy // no command configures a proxy
		for _, obj := range s.next {
			if f, ok := schemaOf(obj).find(key); ok {
				name = f.key
				_, ofAuth := obj.(*AuthConfig)
				fixed = fixed || f.fixed || f.secret || ofAuth
			}
		}
		if fixed || slices.Contains(blackList, key) || slices.Contains(blackList, name) {
			bad = append(bad, key)
		}
	}
	if bad != nil {
		return &ForbiddenError{Keys: bad}
	}
	return nil
}

// takeOver publishes running, keeps next for the restart, and lists what changed.
func (s *Set) takeOver(keys []string, running, next snapshot) Changes {
	noEffect := map[string]string{}
	for _, is := range s.idle(next) {
		noEffect[is.key] = is.why
	}
	var done Changes
	for _, key := range keys {
		obj, f := next.field(key)
		old, _ := s.next.field(key)
		if f.get(obj) == f.get(old) {
			continue
		}
		s.changed[f.key] = f.get(obj)
		done = append(done, Change{Key: f.key, Old: f.shown(old), New: f.shown(obj), Live: isLive(f, running, next),
			NoEffect: noEffect[f.key]})
	}
	s.next = next
	s.publish(running)
	return done
}
