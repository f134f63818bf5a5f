package persist

import (
	"encoding/json"
	"sync"
	"sync/atomic"

	"skylark/internal/vfs"
)

// JSONTable is the file of a table that is saved as one JSON object, and only if it has changed.
type JSONTable[V any] struct {
	File[map[string]V]
	saving  sync.Mutex
	unsaved atomic.Bool
}

// Init names the file. It must precede Read and Save.
func (t *JSONTable[V]) Init(fsys vfs.FS, path string) {
	t.File = File[map[string]V]{FS: fsys, Path: path, Parse: func(data []byte) (all map[string]V, err error) {
		err = json.Unmarshal(data, &all)
		return all, err
	}}
}

// MarkChanged makes the next Save write.
func (t *JSONTable[V]) MarkChanged() { t.unsaved.Store(true) }

// Save writes the entries, each in JSON, to the given parts if the table has changed. After a failure the next call tries
// again.
func (t *JSONTable[V]) Save(entries func() map[string][]byte, parts ...string) error {
	t.saving.Lock()
	defer t.saving.Unlock()
	if !t.unsaved.Swap(false) {
		return nil
	}
	all := map[string]json.RawMessage{}
	for key, value := range entries() {
		all[key] = value
	}
	data, err := json.Marshal(all)
	if err == nil {
		err = t.Write(data, parts...)
	}
	if err != nil {
		t.MarkChanged()
	}
	return err
}

// LoadEntries hands the entries that Save wrote to apply. A missing file is no error.
func LoadEntries[E ~map[string][]byte](t *JSONTable[json.RawMessage], apply func(E) error) error {
	content, entries := t.Read(Main), E{}
	if content.Missing() {
		return nil
	} else if content.Err != nil {
		return content.Err
	}
	for key, value := range content.Value {
		entries[key] = value
	}
	return apply(entries)
}
