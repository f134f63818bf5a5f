package ha

import (
	"encoding/json"
	"errors"
	"io/fs"
	"strings"
	"sync/atomic"

	"skylark/internal/vfs"
	"skylark/store"
)

const (
	// witnessSuffix is appended to the path of the epoch file. Java ignores the file.
	witnessSuffix = ".witness"
	// bootIDPath changes with every boot of Linux, and so whenever the page cache is lost.
	bootIDPath = "/proc/sys/kernel/random/boot_id"
	// running stands for the end of the log while the replica runs.
	running store.PhyOffset = -1
)

// witness tracks whether the log still has everything that this replica acknowledged. After a wipe, or a
// power cut with ASYNC_FLUSH, it may not, and the replica's vote proves nothing until it has caught up with
// a master.
type witness struct {
	o      *SwitchOptions
	intact atomic.Bool
	led    atomic.Int32 // the last epoch in which this replica may have been the master
	bootID string       // "" if a crash of the process may lose part of the log

	saving chan struct{} // a lock for the file and what follows
	saved  *witnessFile  // nil before the first save
	failed bool
}

// witnessFile is the content of the file, as JSON.
type witnessFile struct {
	Intact bool `json:"intact"`
	// Flushed means that the replica acknowledged only what was on its disk.
	Flushed bool   `json:"flushed"`
	BootID  string `json:"bootId"`
	Led     int32  `json:"led"`
	// End is the end of the log at the stop, or running.
	End store.PhyOffset `json:"end"`
}

// openWitness judges the log by what the previous process left. It writes nothing.
func openWitness(o *SwitchOptions) *witness {
	w := &witness{o: o, saving: make(chan struct{}, 1)}
	if o.Epochs.path == "" {
		return w
	}
	if !o.Buffered {
		w.bootID = readBootID(o.Epochs.fs)
	}
	last := witnessFile{Led: o.Epochs.Last()}
	end := o.Log.MaxPhyOffset()
	data, err := vfs.ReadFile(o.Epochs.fs, o.Epochs.path+witnessSuffix)
	switch {
	case errors.Is(err, fs.ErrNotExist): // an empty store, or one of Java or of an older release
		w.intact.Store(end > 0 && !o.Crashed)
	case err != nil || json.Unmarshal(data, &last) != nil || !last.Intact:
	case last.End != running:
		w.intact.Store(end >= last.End && !o.Crashed)
	default:
		kept := last.Flushed || last.BootID != "" && last.BootID == w.bootID
		w.intact.Store(kept && end > 0 && o.Crashed)
	}
	w.led.Store(last.Led)
	return w
}

// readBootID returns "" if the system has no boot id.
func readBootID(fsys vfs.FS) string {
	f, err := fsys.Open(bootIDPath)
	if err != nil {
		return ""
	}
	defer f.Close()
	buf := make([]byte, 64) // the file reports a size of 0
	n, _ := f.ReadAt(buf, 0)
	return strings.TrimSpace(string(buf[:n]))
}

// caughtUp records that the log is as complete as a master's.
func (w *witness) caughtUp() {
	if !w.intact.Load() {
		w.intact.Store(true)
		w.save(running)
	}
}

// leads records that this replica is the master of an epoch.
func (w *witness) leads(epoch int32) {
	w.intact.Store(true)
	w.led.Store(epoch)
	w.save(running)
}

// save writes the file if its content has changed. end is running, or the end of the log at a stop.
func (w *witness) save(end store.PhyOffset) {
	if w.o.Epochs.path == "" {
		return
	}
	w.saving <- struct{}{}
	defer func() { <-w.saving }()
	next := witnessFile{Intact: w.intact.Load(), Flushed: w.o.AwaitFlush != nil && w.o.Live().Majority > 1,
		BootID: w.bootID, Led: w.led.Load(), End: end}
	if w.saved != nil && *w.saved == next {
		return
	}
	data, err := json.Marshal(next)
	if err == nil {
		err = vfs.WriteFileAtomic(w.o.Epochs.fs, w.o.Epochs.path+witnessSuffix, data, false)
	}
	if err == nil {
		w.saved = &next
	} else if !w.failed {
		w.o.Slog.Error("the witness file is not written", "err", err)
	}
	w.failed = err != nil
}
