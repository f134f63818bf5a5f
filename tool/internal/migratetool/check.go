package migratetool

import (
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"skylark/broker"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/cmdline"
	"skylark/internal/cmdline/termjson"
	"skylark/internal/persist"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
)

var errNotReady = cmdline.Exit(exitNotReady, cmdline.ErrReported)

func (c *command) check() error {
	set, warnings, err := c.load()
	var k checker
	if problems, ok := errors.AsType[config.Problems](err); ok {
		k.settingsRefused(problems)
		k.note("The store is checked once the file can be loaded.")
	} else if err != nil {
		return err
	} else {
		k.set, k.root = set, set.Store().StorePathRootDir
		k.run()
	}
	for _, w := range warnings {
		k.note(w.String())
	}
	if k.Ready = len(k.Steps) == 0; !c.json {
		k.print(c.stdout)
	} else if err := termjson.NewEncoder(c.stdout).Encode(k.report); err != nil {
		return err
	}
	if !k.Ready {
		return errNotReady
	}
	return nil
}

// checker fills a report from one broker's settings and store.
type checker struct {
	report
	set        *config.Set
	root       string
	unreadable []config.JavaState
}

func (k *checker) has(name string) bool {
	_, err := os.Stat(path.Join(k.root, name))
	return err == nil
}

// blockedBy reports whether one of some settings has left state that needs a step.
func (k *checker) blockedBy(keys ...string) bool {
	return slices.ContainsFunc(k.unreadable, func(s config.JavaState) bool { return slices.Contains(keys, s.Key) })
}

func (k *checker) settingsRefused(problems config.Problems) {
	for _, p := range problems {
		if !k.blockedBy(p.Key) {
			k.needs(p.String())
		}
	}
}

func (k *checker) run() {
	k.unreadable = k.set.JavaState(vfs.OS)
	for _, s := range k.unreadable {
		k.needs(fmt.Sprintf("%s: %s (%s)", s.Key, s.What, strings.Join(s.Dirs, ", ")), s.Steps...)
	}
	refused, _ := errors.AsType[config.Problems](k.set.Check(vfs.OS))
	k.settingsRefused(refused)
	inUse, problems := broker.CheckFiles(k.set)
	for _, err := range problems {
		k.needs(err.Error())
	}
	if !k.has("checkpoint") && !k.has("commitlog") && !k.has("config") {
		k.needs(k.root + " holds no store, so the broker would start empty. Run the check as the Java broker's user, or set " +
			"storePathRootDir")
		return
	}
	if inUse {
		k.note("A broker is running on the store. Check again when it has stopped, to include the end of the log.")
	}
	k.listMessages()
	if !k.blockedBy("storeType", "configManagerVersion") {
		k.listTables()
	}
	k.listSetUp()
	k.checkSpace()
}

func (k *checker) listMessages() {
	sc := k.set.Store()
	k.carries("the messages of %s, with their queue offsets", k.root)
	if k.has("consumequeue/CURRENT") || k.has("consumequeue_rocksdb/CURRENT") {
		k.carries("queues in RocksDB: the first start rebuilds them from the whole log")
		k.note("The rebuild gives deleted topics their queues back. If no topic is missing, run `mqadmin cleanUnusedTopic`.")
	}
	for _, part := range []struct {
		what string
		kept bool
	}{
		{"the index of message keys", k.has("index")},
		{"messages with a delay level, and retries", true},
		{"timer messages", sc.TimerWheelEnable && k.has("timerlog") && !k.blockedBy("timerRocksDBEnable")},
		{"open transactions", !k.blockedBy("transRocksDBEnable")},
		{"popped messages", k.has("config/timercheck") && !k.blockedBy("popConsumerKVServiceEnable", "popConsumerKVServiceInit")},
		{"the mappings of static topics", k.has("config/topicQueueMapping.json")},
		{"compacted topics: the first start copies compaction/, so it needs that much room", k.has("compaction/compactionLog")},
		{"tiered messages: they are imported in the background, which takes their room again",
			k.set.Broker().MessageStorePlugIn != ""},
		{"the accounts of ACL 1.0", k.set.Broker().AclEnable},
	} {
		if part.kept {
			k.carries("%s", part.what)
		}
	}
	if sc.TimerStopEnqueue && !k.blockedBy("timerRocksDBEnable") {
		k.needs("timerStopEnqueue=true holds all new timer messages back. Remove it from the file")
	}
	if k.has("rocksdbstore") && !(k.set.Given("enableLmqQuota") && k.set.Given("appendTopicForTimerDeleteKey")) {
		k.note("Java 5.5 wrote the store. To keep its defaults, set enableLmqQuota and appendTopicForTimerDeleteKey to false.")
	}
	if sc.IndexRocksDBEnable {
		k.note("Keys that Java indexed only in RocksDB are found after `skylark store rebuild`.")
	}
}

// offsetsFile is where a broker with these settings keeps consumer offsets.
func offsetsFile(set *config.Set) string {
	if set.Store().EnableLmq {
		return tablelog.LightOffsetsFile
	}
	return tablelog.OffsetsFile
}

func tablesInRocksDB(set *config.Set) bool {
	return set.Store().StoreType != "default" || set.Broker().ConfigManagerVersion != "v1"
}

func (k *checker) listTables() {
	dir := path.Join(k.root, "config")
	var groups body.SubscriptionGroupWrapper
	var offsets body.ConsumerOffsetSerializeWrapper
	topics, err := tablelog.ReadTopics(vfs.OS, dir)
	if err = errors.Join(err, persist.Check(vfs.OS, path.Join(dir, tablelog.GroupsFile), &groups),
		persist.Check(vfs.OS, path.Join(dir, offsetsFile(k.set)), &offsets)); err != nil {
		k.needs(err.Error() + ". Restore the file, for example from a replica")
		return
	}
	if tablesInRocksDB(k.set) && (len(topics) == 0 || !k.has("config/"+offsetsFile(k.set))) {
		k.needs("Topics or consumer offsets were not exported from RocksDB. Put its directories back and start the Java broker",
			"skylark migrate export -c "+k.set.Broker().BrokerConfigPath)
		return
	}
	own := 0
	for name := range topics {
		if !codec.IsSystemTopic(name) {
			own++
		}
	}
	k.carries("%d topics and %d consumer groups", own, len(groups.SubscriptionGroupTable))
	k.carries("the consumer offsets of %d subscriptions", len(offsets.OffsetTable)+len(offsets.LmqOffsetTable))
}

func (k *checker) listSetUp() {
	switch sc := k.set.Store(); {
	case sc.EnableDLegerCommitLog:
		k.note(fmt.Sprintf("All members of the DLedger group move at once, with no way back for new messages. Open port %d "+
			"(haListenPort) between them.", sc.HaListenPort))
	case k.set.Broker().EnableControllerMode:
		k.carries("the broker's id and master epochs; it can stay under Java's controllers")
	case sc.BrokerRole == config.Slave:
		k.carries("replication; the master can stay on Java")
	}
}

// checkSpace looks for the room that Java's sparse log files take once they are allocated.
func (k *checker) checkSpace() {
	sc := k.set.Store()
	usage, err := vfs.OS.Usage(sc.StorePathCommitLog)
	if err != nil {
		usage, err = vfs.OS.Usage(k.root)
	}
	if need := 2 * uint64(sc.MappedFileSizeCommitLog); err == nil && usage.FreeBytes < need {
		k.needs(fmt.Sprintf("The disk has %d MiB free, and two log files take %d MiB. Make room", usage.FreeBytes>>20, need>>20))
	}
}
