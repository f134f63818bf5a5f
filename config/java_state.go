package config

import (
	"cmp"
	"path"
	"slices"
	"strings"
)

// JavaState is data that a Java broker with the same settings would open, and that this one cannot read.
type JavaState struct {
	Key  string // the setting that puts it there
	What string
	Dirs []string
	// Steps are shell commands and, behind "# ", what to do between them.
	Steps []string
}

// JavaState returns what keeps a broker from starting on Java's store.
func (s *Set) JavaState(files Lister) []JavaState { return javaState(*s.running.Load(), files) }

func javaState(sn snapshot, files Lister) (found []JavaState) {
	b, store := pick[BrokerConfig](sn), pick[MessageStoreConfig](sn)
	root := store.StorePathRootDir
	inRoot, _ := files.List(root) // the store reports what is wrong with its root
	// Removing a setting does not end the pops and transactions that it has stored. A store that was taken over has to open.
	takesOver := !slices.Contains(inRoot, "queueCheckpoint") && !slices.Contains(inRoot, "logCheckpoint")
	// Java 5.5 makes rocksdbstore with any settings, and this queue only for the transactions in it.
	hadTransactions := mayHoldData(files, path.Join(root, "consumequeue", "RMQ_SYS_ROCKSDB_TRANS_HALF_TOPIC"))
	// moveAside keeps the files for a way back. names may be patterns.
	moveAside := func(names string) string {
		return "(cd " + shellWord(root) + " && mkdir -p java-state && mv " + names + " java-state/)"
	}
	look := func(key string, on bool, what, names string, steps ...string) {
		state := JavaState{Key: key, What: what}
		var present []string
		for name := range strings.FieldsSeq(names) {
			if on && mayHoldData(files, path.Join(root, name)) {
				state.Dirs, present = append(state.Dirs, path.Join(root, name)), append(present, name)
			}
		}
		if len(present) > 0 {
			if obj, f := sn.field(key); f.shown(obj) == "false" {
				steps = slices.Insert(steps, 0, "# run the Java broker with "+key+"=true, or it does not open this data")
			}
			ending := []string{"# stop the Java broker", moveAside(strings.Join(present, " "))}
			for i, earlier := range found {
				if slices.Equal(earlier.Dirs, state.Dirs) { // shared data moves once, when all of it is drained
					found[i].Steps = append(earlier.Steps[:len(earlier.Steps)-len(ending)], "# go on with the steps for "+key)
				}
			}
			state.Steps = append(steps, ending...)
			found = append(found, state)
		}
	}
	const quiet = "# stop consumers and create no topics, while the Java broker runs"
	const tables = "topics, groups and consumer offsets in RocksDB"
	export := "skylark migrate export -c " + shellWord(cmp.Or(b.BrokerConfigPath, "FILE"))
	popKey := "popConsumerKVServiceInit"
	if b.PopConsumerKVServiceEnable {
		popKey = "popConsumerKVServiceEnable"
	}
	look("transRocksDBEnable", store.TransRocksDBEnable || takesOver && hadTransactions,
		"open transactions in RocksDB", "rocksdbstore",
		"mqadmin updateBrokerConfig -n NAMESRV -b BROKER -k transWriteOriginTransHalfEnable -v true",
		"# wait until the transactions that began before have ended")
	look("timerRocksDBEnable", store.TimerRocksDBEnable, "timer messages in RocksDB", "rocksdbstore",
		"mqadmin switchTimerEngine -n NAMESRV -b BROKER -e F",
		"# wait until the timer messages that were sent before are delivered; docs/manual/migration.md has a way without waiting")
	// The exports come last, because they age.
	look(popKey, b.PopConsumerKVServiceEnable || b.PopConsumerKVServiceInit || takesOver, "popped messages in RocksDB",
		"kvStore", quiet, "mqadmin exportPopRecord -n NAMESRV -b BROKER")
	look("configManagerVersion", b.ConfigManagerVersion != "v1", tables, "config/rdb", quiet, export)
	look("storeType", store.StoreType != "default", tables,
		"config/topics config/subscriptionGroups config/consumerOffsets config/metadata", quiet, export)
	for _, name := range inRoot {
		if store.TimerWheelSnapshotFlush && strings.HasPrefix(name, "timerwheel.") {
			return append(found, JavaState{"timerWheelSnapshotFlush", "snapshots of the timer wheel, which can be rebuilt",
				[]string{path.Join(root, name)}, []string{"# stop the Java broker", moveAside("timerwheel*")}})
		}
	}
	return found
}

// mayHoldData is true of a directory that is not empty, or cannot be read.
func mayHoldData(files Lister, dir string) bool {
	names, err := files.List(dir)
	return len(names) > 0 || err != nil && !isMissing(err)
}

// shellWord quotes text for a POSIX shell, if that is needed.
func shellWord(text string) string {
	if !strings.ContainsAny(text, " \t\n'\"\\$`&|;<>()*?[]{}~#!") {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

func checkJavaState(sn snapshot, files Lister, rep *report) {
	for _, state := range javaState(sn, files) {
		obj, f := sn.field(state.Key)
		rep.add(state.Key, f.shown(obj), "not supported: the data in "+strings.Join(state.Dirs, ", ")+" would not be seen: "+
			state.What+". To go on:\n    "+strings.Join(state.Steps, "\n    "))
	}
}
