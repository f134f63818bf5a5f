package storetool

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"skylark/broker/schedule"
	"skylark/config"
	"skylark/internal/shared/dledger"
	"skylark/internal/shared/storeconf"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
	"skylark/store"
)

// settings loads the broker's configuration. Without -c it returns the defaults.
func (c *command) settings() (*config.Set, error) {
	set := config.NewBrokerSet()
	if c.configFile == "" {
		return set, nil
	}
	file, err := config.LoadFile(c.configFile)
	if err == nil {
		_, err = set.Load(file)
	}
	return set, err
}

// configure makes the options of the store from the broker's configuration, or else from the files.
func (c *command) configure() error {
	set, err := c.settings()
	if err != nil {
		return err
	}
	if err := dledger.CheckRoot(vfs.OS, c.dir, c.configFile); err != nil {
		return err // a repair would take its log for lost
	}
	storeconf.LoadDefaults(vfs.OS, c.dir, set, slog.New(slog.NewTextHandler(c.stderr, nil)))
	sc := set.Store()
	levels, err := schedule.ParseLevels(sc.MessageDelayLevel)
	if err != nil {
		return err
	}
	o := storeconf.Options(sc)
	// A log inside the configured root moves with it, so that a tool never reaches from a copy into the original.
	inRoot, relErr := filepath.Rel(sc.StorePathRootDir, sc.StorePathCommitLog)
	several := strings.Contains(o.CommitLogDir, ",") || o.ReadOnlyCommitLogDirs != ""
	if c.commitLogDir != "" {
		o.ReadOnlyCommitLogDirs = ""
	}
	if relErr == nil && filepath.IsLocal(inRoot) && !several {
		o.CommitLogDir = path.Join(c.dir, inRoot)
	} else if (o.CommitLogDir != "" || several) && c.commitLogDir == "" && !sameDirectory(c.dir, sc.StorePathRootDir) {
		return fmt.Errorf("%s is not the storePathRootDir of %s; name its log with --commitlog", c.dir, c.configFile)
	}
	o.RootDir, o.CommitLogDir = c.dir, cmp.Or(c.commitLogDir, o.CommitLogDir)
	o.DelayTagsCode, o.QueueType, o.CheckCRCOnRecover = levels.DueMillis, queueTypes(c.dir), true
	o.ConfirmedOnly, o.Log = set.Broker().EnableControllerMode, slog.New(slog.DiscardHandler)
	detected, err := store.DetectOptions(o)
	if err != nil {
		return err
	}
	if c.configFile == "" {
		_, err := os.Stat(path.Join(c.dir, "epochFileCheckpoint"))
		if o, o.ConfirmedOnly = detected, err == nil; !o.MessageIndexEnable {
			fmt.Fprintln(c.stderr, "The index is left out: its files do not have the default size. Pass -c FILE to include it.")
		}
	}
	if c.storeType != "" {
		o.KeyValueQueues = c.storeType == storeconf.KeyValueStoreType
	}
	c.store = store.Offline{Options: o}
	if !c.quiet {
		c.store.Progress = newProgress(c.stderr)
	}
	c.store.Others = tables{path.Join(c.dir, "config"), slog.New(slog.NewTextHandler(c.stderr, nil))}
	return nil
}

// assumesEmptyLog reports whether no flag names the log, and its default place has no files.
func (c *command) assumesEmptyLog() bool {
	files, _ := os.ReadDir(path.Join(c.dir, "commitlog"))
	return c.configFile == "" && c.commitLogDir == "" && len(files) == 0
}

// misplacedLog is the advice for a report that misses such a log, and else empty. The log is probably intact in
// storePathCommitLog, and a repair would give it up.
func (c *command) misplacedLog(r *store.Report) string {
	missing := func(f store.Finding) bool { return f.Kind == store.MissingLog }
	if !c.assumesEmptyLog() || !slices.ContainsFunc(r.Findings, missing) {
		return ""
	}
	return fmt.Sprintf("%s has no log files. If the broker sets storePathCommitLog, pass its configuration with -c FILE. "+
		"If the log is really lost, run `skylark store repair --commitlog %[1]s %s`", path.Join(c.dir, "commitlog"), c.dir)
}

// checkAssumedLog refuses to change a store whose log may be elsewhere.
func (c *command) checkAssumedLog() error {
	if !c.assumesEmptyLog() {
		return nil
	}
	if report, err := c.store.Verify(); err == nil && c.misplacedLog(report) != "" { // the command itself reports an error
		return errors.New("nothing was changed: " + c.misplacedLog(report))
	}
	return nil
}

func sameDirectory(a, b string) bool {
	x, _ := os.Stat(a)
	y, _ := os.Stat(b)
	return os.SameFile(x, y)
}

// queueTypes is Options.QueueType by the store's table of topics, nil if that cannot be read.
func queueTypes(dir string) func(topic string) store.CQType {
	topics, err := tablelog.ReadTopics(vfs.OS, path.Join(dir, "config"))
	if err != nil || topics == nil {
		return nil
	}
	return func(topic string) store.CQType {
		switch t := topics[topic]; {
		case t == nil:
			return store.CQUnknown
		case t.Attributes["queue.type"] == store.BatchCQ.String():
			return store.BatchCQ
		}
		return store.SimpleCQ
	}
}
