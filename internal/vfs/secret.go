package vfs

import (
	"os"
	"path"
)

// WriteSecret is WriteFileAtomic without a backup, for a file that has mode 0600 from its creation on. It creates the
// directory if necessary.
func WriteSecret(fsys FS, name string, data []byte) error {
	if err := MkdirAllSync(fsys, path.Dir(name)); err != nil {
		return err
	}
	if fsys == OS { // Create keeps the mode of an existing file
		if err := removeIfExists(fsys, name+TempSuffix); err != nil {
			return err
		}
		if err := os.WriteFile(name+TempSuffix, nil, 0o600); err != nil {
			return err
		}
	}
	return WriteFileAtomic(fsys, name, data, false)
}
