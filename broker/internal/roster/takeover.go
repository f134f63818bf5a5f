package roster

import (
	"errors"
	"path"
	"sync"

	"skylark/internal/vfs"
)

// signed is in the lock file of a store whose list is saved. RocketMQ and earlier releases overwrite it at their start.
const signed, unsigned = "Lock", "LOCK"

// signature is the state of that file. It is changed in place, which a full disk allows.
type signature struct {
	mu         sync.Mutex
	path, word string
}

func (s *signature) write(fsys vfs.FS, word string) error {
	if s.path == "" || s.word == word {
		return nil
	}
	f, err := fsys.OpenReadWrite(s.path)
	if err != nil {
		return err
	}
	_, err = f.WriteAt([]byte(word), 0)
	if s.word, err = "", errors.Join(err, f.Sync(), f.Close()); err == nil {
		s.word = word
	}
	return err
}

// RanWithout reports whether the last broker in a store kept no list. The store must not be open yet.
func RanWithout(fsys vfs.FS, rootDir string) bool {
	word, _ := vfs.ReadFile(fsys, path.Join(rootDir, "lock")) // a new store has none
	return len(word) > 0 && string(word) != signed
}

// TakeOver signs an open store. With missed, it first saves that the table is Inherited.
func (t *Table) TakeOver(rootDir string, missed bool) {
	if missed {
		t.Note(inherited, nil, true)
	}
	t.signature.path = path.Join(rootDir, "lock")
	t.Save()
}

// Inherited reports whether a replica has run without the list, so that any topic may have other readers.
func (t *Table) Inherited() bool { return t.get(inherited) != nil }

// EndInherited is called when the topics of that time are noted elsewhere.
func (t *Table) EndInherited() { t.remove(inherited, t.get(inherited)) }
