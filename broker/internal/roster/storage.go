package roster

import (
	"errors"
	"fmt"
	"log/slog"
	"path"

	"skylark/internal/persist"
	"skylark/internal/shared/insight"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
)

// keyFormat takes the topic, the group and the client id.
const keyFormat = "%q %q %q"

func keyOf(r insight.Reader) string { return fmt.Sprintf(keyFormat, r.Topic, r.Group, r.Client) }

func (e *entry) encode() []byte {
	if e.Local {
		return []byte(`{"local":true}`)
	}
	return []byte("{}")
}

// Open reads the table's file, or else its backup. If both are damaged, the table is Incomplete.
func Open(fsys vfs.FS, configDir string, log *slog.Logger) *Table {
	t := &Table{log: log}
	t.file.Init(fsys, path.Join(configDir, "readers.json"))
	damaged := false
	for _, part := range []string{persist.Main, persist.Backup} {
		content := t.file.Read(part)
		err := content.Err
		for key, e := range content.Value {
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
		t.set(gap, &entry{})
	}
	return t
}

func (t *Table) setKey(key string, e *entry) error {
	var r insight.Reader
	if _, err := fmt.Sscanf(key, keyFormat, &r.Topic, &r.Group, &r.Client); err != nil {
		return fmt.Errorf("roster: the key %q: %w", key, err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.set(r, e)
	return nil
}

// Save writes the table if it has changed. After a failure the next call tries again.
func (t *Table) Save() {
	if err := t.file.Save(func() map[string][]byte { return t.entries(true) }, persist.Main, persist.Backup); err != nil {
		t.log.Error("the list of readers is not written", "error", err)
	}
}

func (t *Table) entries(withLocal bool) tablelog.Entries {
	all := tablelog.Entries{}
	for r, e := range t.all() {
		if withLocal || e.shared() {
			all[keyOf(r)] = e.encode()
		}
	}
	return all
}

// Watch implements tablelog.Shared.
func (t *Table) Watch(changed func()) { t.unshared.Watch(changed) }

// Changes implements tablelog.Shared.
func (t *Table) Changes() tablelog.Entries {
	changes := tablelog.Entries{}
	for r := range t.unshared.Take() {
		changes[keyOf(r)] = nil
		if e := t.get(r); e.shared() {
			changes[keyOf(r)] = e.encode()
		}
	}
	return changes
}

// Snapshot implements tablelog.Shared.
func (t *Table) Snapshot() tablelog.Entries { return t.entries(false) }

// Apply implements tablelog.Shared.
func (t *Table) Apply(changes tablelog.Entries) (err error) {
	for key, value := range changes {
		var e *entry
		if value != nil {
			e = &entry{}
		}
		err = errors.Join(err, t.setKey(key, e))
	}
	return err
}
