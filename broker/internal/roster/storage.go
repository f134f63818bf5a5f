package roster

import (
	"errors"
	"fmt"
	"log/slog"
	"path"
	"strings"

	"skylark/internal/persist"
	"skylark/internal/shared/insight"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
)

// keyFormat takes the topic, the group and the client id.
const keyFormat = "%q %q %q"

func keyOf(r insight.Reader) string { return fmt.Sprintf(keyFormat, r.Topic, r.Group, r.Client) }

func parseKey(key string) (r insight.Reader, _ error) {
	if _, err := fmt.Sscanf(key, keyFormat, &r.Topic, &r.Group, &r.Client); err != nil {
		return r, fmt.Errorf("roster: the key %q: %w", key, err)
	}
	return r, nil
}

// stored is the value of a key.
type stored struct {
	// Local marks an entry that is not confirmed.
	Local bool `json:"local"`
}

const sharedValue, localValue = `{}`, `{"local":true}`

// Open reads the table's file, or else its backup. If both are damaged, the table has a gap.
func Open(fsys vfs.FS, configDir string, log *slog.Logger) *Table {
	t := &Table{log: log, urgent: make(chan struct{}, 1)}
	t.file.Init(fsys, path.Join(configDir, "readers.json"))
	damaged := false
	for _, part := range []string{persist.Main, persist.Backup} {
		content := t.file.Read(part)
		err := content.Err
		for key, e := range content.Value {
			if e.Local && (key == keyOf(masterBurst) || key == keyOf(slaveBurst)) {
				key = keyOf(gap)
			}
			err = errors.Join(err, t.setKey(key, &e))
		}
		if err == nil {
			return t
		} else if !content.Missing() {
			damaged = true
			log.Error("the list of readers cannot be read", "file", t.file.Path+part, "error", err)
		}
	}
	if damaged {
		t.Note(gap, nil, true)
	}
	return t
}

// setKey takes an entry of the file or the state records, or with nil its removal from those.
func (t *Table) setKey(key string, value *stored) error {
	r, err := parseKey(key)
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.get(r)
	// A master that has named its own senders knows nothing of this replica's.
	if value == nil && (e == nil || e.Confirmed() && (e.senders == 0 || !t.HasNamed(r.Group, r.Topic))) {
		t.set(r, nil)
		return nil
	} else if e == nil {
		e = new(Entry)
		t.set(r, e)
	}
	confirmed := value != nil && !value.Local
	if value != nil || e.Confirmed() { // the senders of other brokers and runs come and go with the record
		e.lasting.Store(value != nil)
	}
	e.confirmed.Store(confirmed)
	t.share(r, e, confirmed)
	t.file.MarkChanged()
	return nil
}

// Save writes the table if it has changed. After a failure the next call tries again, and the store is unsigned until then.
func (t *Table) Save() {
	t.signature.mu.Lock()
	defer t.signature.mu.Unlock()
	word := signed
	err := t.file.Save(func() map[string][]byte { return t.entries(true) }, persist.Main, persist.Backup)
	if err != nil {
		word = unsigned
	}
	if err = errors.Join(err, t.signature.write(t.file.FS, word)); err != nil {
		t.log.Error("the list of readers is not written", "error", err)
	}
}

func (t *Table) entries(forFile bool) tablelog.Entries {
	t.naming.RLock()
	defer t.naming.RUnlock()
	all := tablelog.Entries{}
	for r, e := range t.all() {
		if forFile && !e.Confirmed() {
			all[keyOf(r)] = []byte(localValue)
		} else if e.shared.Load() {
			all[keyOf(r)] = []byte(sharedValue)
		}
	}
	return all
}

// Watch implements tablelog.Shared.
func (t *Table) Watch(changed func()) { t.unshared.Watch(changed) }

// Changes implements tablelog.Shared.
func (t *Table) Changes() tablelog.Entries {
	t.naming.RLock()
	defer t.naming.RUnlock()
	changes := tablelog.Entries{}
	for r := range t.unshared.Take() {
		changes[keyOf(r)] = nil
		if e := t.get(r); e != nil && e.shared.Load() {
			changes[keyOf(r)] = []byte(sharedValue)
		}
	}
	return changes
}

// Snapshot implements tablelog.Shared.
func (t *Table) Snapshot() tablelog.Entries { return t.entries(false) }

// Apply implements tablelog.Shared.
func (t *Table) Apply(changes tablelog.Entries) (err error) {
	for _, unnamed := range []bool{false, true} { // the removal of an unnamed entry depends on the others
		for key, value := range changes {
			var e *stored
			if value != nil {
				e = &stored{}
			}
			if strings.HasSuffix(key, ` ""`) == unnamed {
				err = errors.Join(err, t.setKey(key, e))
			}
		}
	}
	return err
}
