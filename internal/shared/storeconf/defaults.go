package storeconf

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"

	"skylark/codec"
	"skylark/config"
	"skylark/internal/tablelog"
	"skylark/internal/textenc"
	"skylark/internal/vfs"
)

const (
	nameKey    = "brokerName"
	slotsKey   = "maxHashSlotNum"
	entriesKey = "maxIndexNum"
	logSizeKey = "mappedFileSizeCommitLog"
	// smallVolumeBytes is about where a second log file of 1 GiB begins to fit, without which the first never expires. It is
	// no higher, because a new replica must choose the size that the older stores of its group work with.
	smallVolumeBytes = 5 << 29
	// smallLogFileBytes is less of 512 MiB than lies between the marks for forced deletion and for refusal.
	smallLogFileBytes = 16 << 20
)

// smallSizes are the same for all small volumes, so that replicas agree. The last file of a kind is never deleted, so
// sparse files have to shrink too.
var smallSizes = map[string]int{
	logSizeKey: smallLogFileBytes, "mappedFileSizeConsumeQueue": 200_000, "mapperFileSizeBatchConsumeQueue": 460_000,
	"mappedFileSizeConsumeQueueExt": 1 << 20, "mappedFileSizeTimerLog": 4 << 20, slotsKey: 100_000,
	entriesKey: 400_000,
}

// Defaults are the values that a store took from its first host and volume, and keeps when those change. They apply to
// keys that the configuration leaves out.
type Defaults struct {
	fs            vfs.FS
	root          string
	set, builtIn  *config.Set
	saved, values map[string]string
	host          string
	damaged       bool       // a part of the file needs to be written again
	isNew         bool       // the store was empty before this start
	unnamed       bool       // the configuration leaves brokerName out
	unsized       bool       // and mappedFileSizeCommitLog
	mu            sync.Mutex // for saved and damaged, once the broker runs
}

// LoadDefaults applies to set what the store in root has recorded, or else what its files show.
func LoadDefaults(fsys vfs.FS, root string, set *config.Set, log *slog.Logger) *Defaults {
	d := &Defaults{fs: fsys, root: root, set: set, builtIn: config.NewBrokerSet(), values: map[string]string{}}
	d.unnamed, d.unsized = d.unset(nameKey), d.unset(logSizeKey)
	if d.read(log); d.saved == nil {
		d.inferSizes(log)
	}
	for key, value := range d.saved {
		if key != hostKey {
			d.use(key, value)
		}
	}
	return d
}

// ChooseDefaults is LoadDefaults for a start: it also chooses what is not recorded yet. It writes nothing.
func ChooseDefaults(fsys vfs.FS, set *config.Set, log *slog.Logger) (*Defaults, error) {
	return ChooseDefaultsOn("", fsys, set, log)
}

// ChooseDefaultsOn is ChooseDefaults on a host of the given name; "" is this one.
func ChooseDefaultsOn(host string, fsys vfs.FS, set *config.Set, log *slog.Logger) (*Defaults, error) {
	d := LoadDefaults(fsys, set.Store().StorePathRootDir, set, log)
	d.host, d.isNew = cmp.Or(host, d.builtIn.Broker().BrokerName), d.empty()
	d.chooseName(log)
	volume := d.volumeBytes()
	if d.isNew && volume > 0 && volume < smallVolumeBytes {
		for key, size := range smallSizes {
			if key == logSizeKey && d.keepsLargeLog(volume) {
				continue
			}
			for key == logSizeKey && size <= set.Store().MaxMessageSize+1<<20 && size < 1<<30 {
				size *= 2
			}
			d.use(key, strconv.Itoa(size))
		}
		log.Info("the volume is small, so the store gets small files; its replicas need the same log file size",
			"volumeBytes", volume, logSizeKey, set.Store().MappedFileSizeCommitLog)
	}
	if d.values[entriesKey] != "" && d.unset("cleanResourceInterval") {
		set.Override("cleanResourceInterval", "1000") // in 10 s, producers pass both marks of a small volume
	}
	return d, d.checkVolume(volume, d.isNew, log)
}

// keepsLargeLog reports whether a store on a small volume must expect replicas with larger volumes.
func (d *Defaults) keepsLargeLog(volume uint64) bool {
	if d.FollowsLogSize() {
		return volume > 1<<30
	}
	return d.replicated() || volume > 1<<30 && d.set.Given("brokerRole")
}

// FollowsLogSize reports whether the store is a fixed slave's that takes the size of its log files from the master.
func (d *Defaults) FollowsLogSize() bool {
	c := d.set.Store()
	return d.unsized && c.BrokerRole == config.Slave && !c.EnableDLegerCommitLog && !d.set.Broker().EnableControllerMode
}

// replicated reports whether the settings show that the log has other replicas.
func (d *Defaults) replicated() bool {
	c := d.set.Store()
	return c.BrokerRole != config.AsyncMaster || c.EnableDLegerCommitLog || d.set.Broker().EnableControllerMode
}

// chooseName settles the name, and the host on which the store got it. Only a new name changes that host, or
// a copy would pass for the original at its second start.
func (d *Defaults) chooseName(log *slog.Logger) {
	if d.values[nameKey] == "" && d.unnamed {
		name := d.host
		if !d.isNew { // tables alone may be a copy of another broker's
			name = d.earlierName(name, log)
		}
		d.use(nameKey, name)
	}
	if d.unnamed {
		d.values[hostKey] = cmp.Or(d.saved[hostKey], d.values[nameKey])
	} else if d.values[nameKey] != "" {
		d.values[hostKey] = d.host
	}
}

// NameIsInherited reports whether the store has brought its name from another host, where the original may still run.
func (d *Defaults) NameIsInherited() bool { return d.unnamed && d.values[hostKey] != d.host }

// unset reports whether neither a source nor the program has set a key.
func (d *Defaults) unset(key string) bool {
	value, _ := d.set.Lookup(key)
	builtIn, _ := d.builtIn.Lookup(key)
	return value == builtIn && !d.set.Given(key)
}

// use applies a default, and notes the value that is in force.
func (d *Defaults) use(key, value string) {
	if d.unset(key) {
		d.set.Override(key, value)
	}
	d.values[key], _ = d.set.Lookup(key)
}

func (d *Defaults) logDirs() []string {
	if dirs := textenc.SplitList(d.set.Store().StorePathCommitLog, ","); dirs != nil {
		return dirs
	}
	return []string{path.Join(d.root, "commitlog")}
}

// empty reports whether the store has no file whose size is a setting.
func (d *Defaults) empty() bool {
	dirs := append(d.logDirs(), textenc.SplitList(d.set.Store().ReadOnlyCommitLogStorePaths, ",")...)
	for _, name := range []string{"consumequeue", "batchconsumequeue", "index", "timerlog"} {
		dirs = append(dirs, path.Join(d.root, name))
	}
	return !slices.ContainsFunc(dirs, func(dir string) bool {
		names, err := d.fs.List(dir)
		return err != nil && !errors.Is(err, fs.ErrNotExist) ||
			slices.ContainsFunc(names, func(name string) bool { return name != "lost+found" })
	})
}

// volumeBytes is the size of the log's largest volume, or 0 if that is unknown.
func (d *Defaults) volumeBytes() (largest uint64) {
	for _, dir := range d.logDirs() {
		usage, err := d.fs.Usage(dir)
		for errors.Is(err, fs.ErrNotExist) && dir != path.Dir(dir) {
			dir = path.Dir(dir)
			usage, err = d.fs.Usage(dir)
		}
		if err != nil {
			return 0
		}
		largest = max(largest, usage.TotalBytes)
	}
	return largest
}

// checkVolume refuses a new store that could take no message, and warns of one that could never delete any.
func (d *Defaults) checkVolume(volume uint64, empty bool, log *slog.Logger) error {
	c := d.set.Store()
	size, room := uint64(c.MappedFileSizeCommitLog), volume/100*90 // no setting lets producers fill more
	if volume == 0 || 2*size <= room {
		return nil
	}
	if d.replicated() {
		room = volume - 1 // copying goes on where producers are refused
	}
	if tables, _ := d.fs.List(path.Join(d.root, "config")); empty && len(tables) == 0 && size > room {
		return fmt.Errorf("store: %s=%d does not fit a volume of %d MiB; lower it on all replicas, or use a larger volume",
			logSizeKey, size, volume>>20)
	}
	log.Warn("the volume has no room for two log files, so sends will be refused; enlarge it", logSizeKey, size,
		"volumeBytes", volume)
	return nil
}

// earlierName finds the name of a store that has not recorded one. Each name leaves a system topic, in RocketMQ 5 too.
func (d *Defaults) earlierName(host string, log *slog.Logger) string {
	topics, _ := tablelog.ReadTopics(d.fs, path.Join(d.root, "config")) // loading the table reports its damage
	var names []string
	for topic := range topics {
		if name, ok := strings.CutPrefix(topic, codec.SyncBrokerMemberGroupPrefix); ok {
			names = append(names, name)
		}
	}
	if len(names) == 1 {
		return cmp.Or(names[0], host)
	}
	if len(names) > 1 && !slices.Contains(names, host) {
		slices.Sort(names)
		log.Warn("the store has had several names, and takes the host's; set brokerName to keep another", "names", names)
	}
	return host
}
