package pop

import (
	"log/slog"
	"path"
	"reflect"
	"sync"

	"skylark/codec/body"
	"skylark/internal/nested"
	"skylark/internal/persist"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
)

// ModeManager keeps which groups pull and which pop a topic: messageRequestMode.json (Java MessageRequestModeManager).
type ModeManager struct {
	fs   vfs.FS
	file string
	log  *slog.Logger

	mu      sync.Mutex // also held while the file is written
	table   modes
	changed tablelog.Signal
}

// NewModeManager makes an empty table; Load follows.
func NewModeManager(fsys vfs.FS, configDir string, log *slog.Logger) *ModeManager {
	return &ModeManager{fs: fsys, file: path.Join(configDir, "messageRequestMode.json"), log: log}
}

// Load reads the file.
func (m *ModeManager) Load() error {
	var w body.MessageRequestModeSerializeWrapper
	if _, err := persist.Load(m.fs, m.file, &w, m.log); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.table = copyModes(w.MessageRequestModeMap)
	return nil
}

// Get is what was set for a group, nil when nothing was; not to be changed.
func (m *ModeManager) Get(topic, group string) *body.SetMessageRequestModeRequestBody {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.table[topic][group]
}

// Set writes a mode. When the file cannot be written nothing has changed.
func (m *ModeManager) Set(mode *body.SetMessageRequestModeRequestBody) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := copyModes(m.table)
	nested.Inner(next, mode.Topic)[mode.ConsumerGroup] = mode
	return m.replace(next)
}

// replace writes a table and then puts it in force; mu is held.
func (m *ModeManager) replace(next modes) error {
	w := body.MessageRequestModeSerializeWrapper{MessageRequestModeMap: next}
	if err := persist.Save(m.fs, m.file, &w); err != nil {
		return err
	}
	m.table = next
	m.changed.Raise()
	return nil
}

// Wrapper is the table for GET_ALL_MESSAGE_REQUEST_MODE.
func (m *ModeManager) Wrapper() body.MessageRequestModeSerializeWrapper {
	m.mu.Lock()
	defer m.mu.Unlock()
	return body.MessageRequestModeSerializeWrapper{MessageRequestModeMap: copyModes(m.table)}
}

// Follow takes over a master's table (Java SlaveSynchronize.syncMessageRequestMode).
func (m *ModeManager) Follow(w *body.MessageRequestModeSerializeWrapper) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if next := copyModes(w.MessageRequestModeMap); !reflect.DeepEqual(next, copyModes(m.table)) {
		return m.replace(next)
	}
	return nil
}

// modes are by topic and group.
type modes map[string]map[string]*body.SetMessageRequestModeRequestBody

// copyModes leaves out those that are nil.
func copyModes(t modes) modes {
	out := modes{}
	for topic, groups := range t {
		for group, mode := range groups {
			if mode != nil {
				nested.Inner(out, topic)[group] = mode
			}
		}
	}
	return out
}
