package archive

import (
	"errors"
	"io/fs"
	"path"
	"sync/atomic"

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
	return min(saved.End, a.local.Dispatched())
}

// orphanSearch reads Java's part of the log once per start. It begins with the first listing, so it has usually ended
// before a topic is made again.
type orphanSearch struct {
	wanted atomic.Pointer[queueEnds] // the archived queues that the store lacked; nil before the search begins
	found  atomic.Pointer[queueEnds] // their ends behind the orphans; nil before it has ended
	ended  chan struct{}
}

// endOf is a queue's end behind its orphans, or zero if the search is not for that queue. ok is false while it is unknown.
func (s *orphanSearch) endOf(k base.QueueKey) (end queueEnd, ok bool) {
	if found := s.found.Load(); found != nil {
		return (*found)[k], true
	}
	wanted := s.wanted.Load()
	return end, wanted != nil && (*wanted)[k] == queueEnd{}
}

// searchesForLiveTopic tells that a search has begun for a topic that exists.
func (a *Archive) searchesForLiveTopic() bool {
	if wanted := a.orphans.wanted.Load(); wanted != nil {
		for k := range *wanted {
			if a.o.Policy(k.Topic).Known {
				return true
			}
		}
	}
	return false
}

// startOrphanSearch follows each listing, and acts on the first.
func (a *Archive) startOrphanSearch() {
	s := &a.orphans
	if s.wanted.Load() != nil {
		return
	}
	wanted, found := queueEnds{}, queueEnds{}
	javaEnd, logStart := a.javaLogEnd(), a.local.CommitLog.MinOffset()
	from := javaEnd
	for _, k := range a.catalog.keys() {
		if a.local.Queues.Lookup(k.Topic, k.QueueID) != nil {
			continue
		}
		if end := a.endOf(k); end.asOf > a.local.Queues.Deletions()[k.Topic] && max(end.asOf, logStart) < javaEnd {
			wanted[k], found[k], from = end, end, min(from, max(end.asOf, logStart))
		}
	}
	if s.wanted.Store(&wanted); len(wanted) == 0 {
		s.found.Store(&found)
		return
	}
	a.local.Log.Info("the log is searched for records of archived queues that are gone", "queues", len(wanted),
		"bytes", int64(javaEnd-from))
	a.running.Go(func() {
		if a.searchOrphans(found, from, javaEnd); a.ctx.Err() == nil {
			s.found.Store(&found)
			if !a.compacts() && !wasNumbered(a.local.Settings) {
				a.outdated.Store(true) // number has left that open
			}
			close(s.ended)
			a.Wake()
		}
	})
}

// searchOrphans reads a file again after an error, for maxPause in all. Then it passes over what it cannot read, since
// timers and retries may be waiting for these queues.
func (a *Archive) searchOrphans(ends queueEnds, from, to codec.PhyOffset) {
	size, patience := codec.PhyOffset(a.local.MappedFileSizeCommitLog), maxPause
	for from -= from % size; from < to && a.ctx.Err() == nil; {
		began := a.local.Clock.Now()
		switch err := a.walk(from, min(from+size, to), ends.pass); {
		case err == nil || a.ctx.Err() != nil:
		case patience > 0:
			pause, stop := a.within(roundInterval)
			<-pause.Done()
			stop()
			patience -= a.local.Clock.Now().Sub(began)
			continue
		default:
			a.local.Log.Error("a log file could not be searched for records of archived queues", "phyOffset", from, "err", err)
		}
		from += size
	}
}

// passRecentOrphans is for the queues that the search was not for: earlier releases did not note where Java's log ended. It
// reads the last two files, where a start after a crash begins, and what follows an archived record that is in the log
// without its queue. It reads nothing that this process has appended, so an ordinary takeover does not wait for it.
func (a *Archive) passRecentOrphans(ends queueEnds) error {
	dispatched, size := a.local.Dispatched(), codec.PhyOffset(a.local.MappedFileSizeCommitLog)
	logStart := a.local.CommitLog.MinOffset()
	from, to := max(dispatched-size, logStart), min(dispatched, codec.PhyOffset(a.inherited.Load()))
	for k, end := range ends {
		if found, _ := a.orphans.endOf(k); found.asOf < end.asOf && end.asOf > logStart {
			from = min(from, end.asOf)
		}
	}
	return a.walk(from-from%size, to, ends.pass) // no record need begin at from
}

// pass moves the end of a record's queue behind it.
func (ends queueEnds) pass(k base.QueueKey, d *record.Dispatch) {
	if end, ok := ends[k]; ok && d.PhyOffset >= end.asOf {
		end.next = max(end.next, int64(d.QueueOffset)+int64(record.InnerCount(d.Properties)))
		ends[k] = end
	}
}
