package horizon

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"

	"skylark/internal/persist"
	"skylark/internal/tablelog"
	"skylark/store"
)

// mark is what is kept of a topic beside its attributes.
type mark struct {
	// Before, End and All are the horizon that was fixed last.
	Before int64           `json:"before,omitempty"`
	End    store.PhyOffset `json:"end,omitempty"`
	All    store.PhyOffset `json:"all,omitempty"`
	// Expires means that reserve.time hides messages, unless it is still Inherited. In Java and in earlier releases it only
	// limits tiered storage, and a takeover must not drop messages unasked.
	Expires   bool  `json:"expires,omitempty"`
	Inherited int64 `json:"inherited,omitempty"`
	// Released means that reserve.time was removed on purpose. A topic that has merely lost it keeps its archive.
	Released bool `json:"released,omitempty"`
}

func (m mark) horizon() store.Horizon { return store.Horizon{Before: m.Before, End: m.End, All: m.All} }

func (m mark) cutAt(end store.PhyOffset) mark {
	m.End, m.All = min(m.End, end), min(m.All, end)
	return m
}

// marks are by topic. Among changes, the zero mark is a deletion.
type marks map[string]mark

func (svc *Service) file() persist.File[marks] {
	return persist.File[marks]{FS: svc.o.FS, Path: path.Join(svc.o.Config.Store().StorePathRootDir, "config", "topicHorizons"),
		Parse: func(data []byte) (all marks, err error) {
			text, ok := persist.HexLine.Open(data)
			if !ok {
				return nil, errors.New("wrong checksum")
			}
			err = json.Unmarshal(text, &all)
			return all, err
		}}
}

func (svc *Service) load() error {
	f := svc.file()
	first, second := f.Read(persist.Main), f.Read(persist.Copy)
	switch {
	case first.Err == nil:
		svc.marks.Store(&first.Value)
	case second.Err == nil, first.Missing() && second.Missing():
		svc.marks.Store(&second.Value)
	default:
		return fmt.Errorf("broker: %s and its copy cannot be read; take them from a replica, or remove both and let purged "+
			"messages return: %w", f.Path, errors.Join(first.Err, second.Err))
	}
	svc.mend = !maps.Equal(first.Value, second.Value)
	return nil
}

func (svc *Service) save(all marks) error {
	text, err := json.Marshal(all)
	if err != nil {
		return err
	}
	return svc.file().Write(persist.HexLine.Wrap(text), persist.Copy, persist.Main)
}

// all returns the marks, which must not be changed.
func (svc *Service) all() marks { return *svc.marks.Load() }

// commit saves changes and then puts them into effect. mu is held.
func (svc *Service) commit(changes marks) error {
	if maps.DeleteFunc(changes, func(name string, m mark) bool { return svc.all()[name] == m }); len(changes) == 0 {
		return nil
	}
	next := marks{}
	maps.Copy(next, svc.all())
	for name, m := range changes {
		if next[name] = m; m == (mark{}) {
			delete(next, name)
		}
	}
	if err := svc.save(next); err != nil {
		return err
	}
	svc.marks.Store(&next)
	for name := range changes {
		svc.publish(name)
	}
	svc.changed()
	return nil
}

// Watch sets the function that is called after each change of Entries. It must not wait.
func (svc *Service) Watch(changed func()) { svc.changed = changed }

// Entries returns the marks as replicas share them.
func (svc *Service) Entries() tablelog.Entries {
	e := tablelog.Entries{}
	for name, m := range svc.all() {
		e[name], _ = json.Marshal(m) // a plain struct
	}
	return e
}

// Apply makes the changes that a master has recorded, or takes back those that this broker could not confirm.
func (svc *Service) Apply(e tablelog.Entries) error {
	if len(e) == 0 {
		return nil
	}
	changes, end := marks{}, svc.LogEnd()
	for name, value := range e {
		var m mark
		if value != nil {
			if err := json.Unmarshal(value, &m); err != nil {
				return fmt.Errorf("broker: the horizon of topic %s: %w", name, err)
			}
		}
		changes[name] = m.cutAt(end) // the state of another replica may be ahead of this log
	}
	svc.mu.Lock()
	defer svc.mu.Unlock()
	defer svc.wake()
	return svc.commit(changes)
}
