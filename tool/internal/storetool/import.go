package storetool

import (
	"fmt"
	"path/filepath"
	"time"

	"skylark/internal/shared/dledger"
)

// importDLedger converts a DLedger store and prints how to put the result in its place.
func (c *command) importDLedger() (bool, error) {
	set, err := c.settings()
	if err != nil {
		return false, err
	}
	o := dledger.Options{Source: c.dir, Target: c.target, Config: set.Store()}
	if !c.quiet {
		o.Progress = newProgress(c.stderr)
	}
	began := time.Now()
	r, err := dledger.Import(o)
	if err != nil {
		return false, err
	}
	if c.json {
		return true, c.printJSON(r)
	}
	if r.IgnoredTail != "" {
		fmt.Fprintln(c.stdout, "Ignored behind the end of the log:", r.IgnoredTail)
	}
	fmt.Fprintf(c.stdout, "Imported %d records (%d MiB, %.0f MB/s), up to entry %d of term %d.\n", r.Records, r.Bytes>>20,
		float64(r.Bytes)/1e6/time.Since(began).Seconds(), r.Index, r.Term)
	if !sameDirectory(c.target, o.Config.StorePathRootDir) {
		fmt.Fprintf(c.stdout, "To start with the same configuration, swap the directories:\n  mv %q %q && mv %q %[1]q\n",
			filepath.Clean(c.dir), filepath.Clean(c.dir)+".dledger", c.target)
	}
	log := o.Config.StorePathCommitLog
	if log != "" && filepath.Clean(log) != filepath.Join(o.Config.StorePathRootDir, r.LogDir) {
		fmt.Fprintf(c.stdout, "The new store has its log in %s/. Those files must replace the ones in %s.\n", r.LogDir, log)
	}
	return true, nil
}
