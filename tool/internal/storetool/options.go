package storetool

import (
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"path"
	"path/filepath"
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
	if err := c.checkAssumedLog(); err != nil {
		return err
	}
	if !c.quiet {
		c.store.Progress = newProgress(c.stderr)
	}
	c.store.Others = tables{path.Join(c.dir, "config"), slog.New(slog.NewTextHandler(c.stderr, nil))}
	return nil
}

// checkAssumedLog refuses a store whose log is not in the default place, unless a flag has named that place. The log is
// probably intact in storePathCommitLog, and a repair would give it up.
func (c *command) checkAssumedLog() error {
	log := path.Join(c.dir, "commitlog")
	if files, _ := os.ReadDir(log); c.configFile != "" || c.commitLogDir != "" || len(files) > 0 {
		return nil
	}
	if report, err := c.store.Verify(); err == nil && report.NeedsRepair() { // the command itself reports an error
		return fmt.Errorf("%s has no log files. Nothing was changed. If the broker sets storePathCommitLog, pass its "+
			"configuration with -c FILE. If the log is really lost, confirm that with --commitlog %[1]s", log)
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
