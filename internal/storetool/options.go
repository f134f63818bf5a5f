package storetool

import (
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"path"
	"path/filepath"

	"skylark/broker/schedule"
	"skylark/codec/body"
	"skylark/codec/fastjson"
	"skylark/config"
	"skylark/internal/storeconf"
	"skylark/internal/vfs"
	"skylark/store"
)

// configure makes the options of the store from the broker's configuration, or else from the files.
func (c *command) configure() (err error) {
	set := config.NewBrokerSet()
	if c.configFile != "" {
		file, err := config.LoadFile(c.configFile)
		if err != nil {
			return err
		}
		if _, err := set.Load(file); err != nil {
			return err
		}
	}
	sc := set.Store()
	levels, err := schedule.ParseLevels(sc.MessageDelayLevel)
	if err != nil {
		return err
	}
	o := storeconf.Options(sc)
	// A log inside the configured root moves with it, so that a tool never reaches from a copy into the original.
	inRoot, relErr := filepath.Rel(sc.StorePathRootDir, sc.StorePathCommitLog)
	if relErr == nil && filepath.IsLocal(inRoot) {
		o.CommitLogDir = path.Join(c.dir, inRoot)
	} else if o.CommitLogDir != "" && c.commitLogDir == "" && !sameDirectory(c.dir, sc.StorePathRootDir) {
		return fmt.Errorf("%s is not the storePathRootDir of %s; name its log with -commitlog", c.dir, c.configFile)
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
	c.store = store.Offline{Options: o}
	if !c.quiet {
		c.store.Progress = newProgress(c.stderr)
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
	for _, name := range []string{"topics.json", "topics.json" + vfs.BackupSuffix} {
		var table body.TopicConfigSerializeWrapper
		data, err := os.ReadFile(path.Join(dir, "config", name))
		if err != nil || fastjson.Unmarshal(data, &table) != nil {
			continue
		}
		return func(topic string) store.CQType {
			switch t, ok := table.TopicConfigTable[topic]; {
			case !ok:
				return store.CQUnknown
			case t.Attributes["queue.type"] == store.BatchCQ.String():
				return store.BatchCQ
			}
			return store.SimpleCQ
		}
	}
	return nil
}
