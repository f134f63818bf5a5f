package archive

import (
	"errors"
	"fmt"
	"io/fs"
	"path"

	"skylark/codec"
	"skylark/internal/persist"
	"skylark/store/internal/base"
	"skylark/store/internal/record"
)

// Java's broker deletes a topic's queues and leaves its records in the log: they are orphans. If the topic is made again and
// goes on behind its archive, it must also go on behind them. Otherwise a rebuild or a new replica, which dispatch orphans,
// would leave out the new messages that have the same offsets.

// javaLogName is a file in the store that holds a javaLog.
const javaLogName = "javaLog.json"

// javaLog is the log as Java's broker left it last. No orphan lies behind its end.
type javaLog struct {
	End codec.PhyOffset `json:"end"`
}

// TakeOverFromJava is called at the first start after Java's broker. It leaves a store without an archive as it is.
func TakeOverFromJava(o *base.Settings, end codec.PhyOffset, tiered bool) error {
	missing := func(name string) bool {
		_, err := o.FS.Stat(path.Join(o.RootDir, name))
		return errors.Is(err, fs.ErrNotExist)
	}
	if !tiered && missing(UsedName) && missing(CompactedDir) {
		return nil
	}
	if err := clearNumbered(o); err != nil {
		return err
	}
	return persist.SaveChecked(o.FS, path.Join(o.RootDir, javaLogName), &javaLog{End: end}, true)
}

func (a *Archive) javaLogEnd() codec.PhyOffset {
	var saved javaLog
	if err := persist.Check(a.local.FS, path.Join(a.local.RootDir, javaLogName), &saved); err != nil {
		a.local.Log.Warn("all of the log is taken for Java's", "err", err)
		return a.local.Dispatched()
	}
	return saved.End
}

// searchBytes of the log, in whole files, are searched before other work gets its turn.
const searchBytes = 256 << 20

// orphanSearch is the progress of the search for one queue's orphans, which goes from the newest log file to the oldest.
type orphanSearch struct {
	queueEnd                 // after the orphans that were found so far
	unread   codec.PhyOffset // the end of what is left to read
	err      error           // why the file before unread could not be read
}

// searchOf returns the search for the orphans that follow a queue's archived end.
func (a *Archive) searchOf(k base.QueueKey, end queueEnd) (s orphanSearch, done bool) {
	s = orphanSearch{queueEnd: end, unread: codec.PhyOffset(a.javaEnd.Load())}
	if begun, ok := a.searches.Load(k); ok && begun.(orphanSearch).asOf == end.asOf {
		s = begun.(orphanSearch)
		s.next = max(s.next, end.next)
	} else if s.unread == 0 && a.o.Policy(k.Topic).Known { // format versions before 3 did not note Java's end
		s.unread = codec.PhyOffset(a.inherited.Load())
	}
	s.unread = min(s.unread, a.local.Dispatched())
	return s, s.unread <= max(end.asOf, a.local.CommitLog.MinOffset()) || a.local.Queues.Lookup(k.Topic, k.QueueID) != nil
}

// searchOrphans advances the searches, also for topics that have not been made again yet. It never passes over a file that
// it cannot read: the next round tries again.
func (a *Archive) searchOrphans(ends queueEnds) {
	size := codec.PhyOffset(a.local.MappedFileSizeCommitLog)
	for read := codec.PhyOffset(0); read < searchBytes; read += size {
		open, to := map[base.QueueKey]*orphanSearch{}, codec.PhyOffset(0)
		for k, end := range ends {
			if s, done := a.searchOf(k, end); !done {
				open[k], to = &s, max(to, s.unread)
			}
		}
		if len(open) == 0 {
			return
		}
		from := (to - 1) / size * size
		err := a.walk(from, to, func(k base.QueueKey, d *record.Dispatch) {
			if s := open[k]; s != nil && d.PhyOffset >= s.asOf {
				s.next = max(s.next, int64(d.QueueOffset)+int64(record.InnerCount(d.Properties)))
			}
		})
		for k, s := range open {
			if err == nil {
				s.unread, s.err = min(s.unread, from), nil
			} else if s.err == nil && a.ctx.Err() == nil {
				s.err = fmt.Errorf("log file %020d may have records of it and cannot be read (%v); restore the file, or "+
					"delete the topic and create it again", from, err)
				a.local.Log.Error("the end of a queue is unknown", "topic", k.Topic, "queueId", k.QueueID, "err", s.err)
			}
			a.searches.Store(k, *s)
		}
		if err != nil {
			return
		}
	}
	a.Wake()
}
