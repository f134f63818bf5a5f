package dledger

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"path/filepath"
	"slices"

	"skylark/config"
	"skylark/internal/vfs"
)

const (
	receiptFile = "dledgerImport.json"
	// unfinishedDir marks the target during an import. With this prefix, earlier releases refuse the store too.
	unfinishedDir = memberPrefix + "import-unfinished"
)

// Receipt describes a finished import. It is kept in the new store.
type Receipt struct {
	Records int64 `json:"records"`
	Bytes   int64 `json:"bytes"`
	// Term, Index and Leader are those of the last entry.
	Term   int32          `json:"term"`
	Index  int64          `json:"index"`
	Leader netip.AddrPort `json:"leader"`
	// LogDir is where the log was written, relative to the store.
	LogDir string `json:"logDir"`
	// IgnoredTail describes unreadable bytes behind the entries that DLedger's checkpoint vouches for.
	IgnoredTail string `json:"ignoredTail,omitempty"`
}

// ReadReceipt returns nil if the store was not imported.
func ReadReceipt(files vfs.FS, root string) (r *Receipt, err error) {
	name := filepath.Join(root, receiptFile)
	text, err := vfs.ReadFile(files, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err = cmp.Or(err, json.Unmarshal(text, &r)); err != nil {
		return nil, fmt.Errorf("%s: %w. The file can be removed once the group has served", name, err)
	}
	return r, nil
}

// ErrNotImported says that a store still has DLedger's format.
var ErrNotImported = errors.New("DLedger's log must be imported first")

func notImported(what, root, configFile string) error {
	return fmt.Errorf("%w: %s has messages of it. Stop the whole group and run `skylark store import -c %s %s %[4]s.new` "+
		"on each member; see docs/manual/migration.md", ErrNotImported, what, cmp.Or(configFile, "FILE"), filepath.Clean(root))
}

// CheckRoot refuses the directory of a DLedger store or of an unfinished import.
func CheckRoot(files vfs.FS, root, configFile string) error {
	switch members, err := memberDirs(files, root); {
	case err != nil:
		return fmt.Errorf("storePathRootDir: %w", err)
	case slices.Contains(members, unfinishedDir):
		return fmt.Errorf("%w: the import into %s did not finish. Empty that directory and repeat `skylark store import`",
			ErrNotImported, root)
	case len(members) > 0:
		return notImported(filepath.Join(root, members[0]), root, configFile)
	}
	return nil
}

// Check returns an error, with the way out, if a broker would start without messages that DLedger has stored.
func Check(files vfs.FS, set *config.Set) error {
	sc, configFile := set.Store(), set.Broker().BrokerConfigPath
	root := filepath.Clean(sc.StorePathRootDir)
	if err := CheckRoot(files, root, configFile); err != nil {
		return err
	}
	receipt, err := ReadReceipt(files, root)
	if err != nil {
		return err
	} else if receipt != nil {
		return checkLogPlace(files, sc, filepath.Join(root, receipt.LogDir))
	}
	for _, dir := range splitDirs(sc.StorePathDLedgerCommitLog) {
		if dir == root || slices.Contains(logDirs(sc), dir) {
			continue
		}
		if names, err := listIfExists(files, dir); err != nil {
			return fmt.Errorf("storePathDLedgerCommitLog: %w", err)
		} else if len(names) > 0 {
			return notImported(dir+" (storePathDLedgerCommitLog)", root, configFile)
		}
	}
	return nil
}

// logDirs returns the directories in which a broker looks for its log.
func logDirs(sc *config.MessageStoreConfig) []string {
	return splitDirs(cmp.Or(sc.StorePathCommitLog, filepath.Join(sc.StorePathRootDir, "commitlog")),
		sc.ReadOnlyCommitLogStorePaths)
}

// checkLogPlace makes sure that the configured directories hold the imported log, and not the source's.
func checkLogPlace(files vfs.FS, sc *config.MessageStoreConfig, written string) error {
	dirs := logDirs(sc)
	if names, _ := files.List(written); len(names) > 0 &&
		!slices.ContainsFunc(dirs, func(dir string) bool { return resolve(dir) == resolve(written) }) {
		return fmt.Errorf("the imported log is in %s, but storePathCommitLog is %s. Move what is there away, then move the "+
			"imported files there", written, sc.StorePathCommitLog)
	}
	// A log in one directory was replaced as a whole, and recovery deals with its damage.
	if len(dirs) == 1 {
		return nil
	}
	all, err := listLog(files, dirs)
	if i := slices.IndexFunc(all, func(f logFile) bool { return f.kind == entryFile }); i >= 0 {
		return fmt.Errorf("%s belongs to the source of the import. Move DLedger's files out of that directory", all[i].path)
	}
	return err
}
