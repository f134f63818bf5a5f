package store

import (
	"runtime"
	"sync"
	"sync/atomic"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
	"skylark/store/internal/recovery"
	"skylark/zerocopy"
)

const (
	// maxPullBytes is the absolute bound of one answer. Java's is 128 MiB, which no client takes.
	maxPullBytes = codec.MaxRecordsBytes
	// minPullBytes is the smallest limit a request can set (Java).
	minPullBytes = 100
	// hotTailBytes before the end of the log count as resident if they were written within about hotTailMillis.
	hotTailBytes, hotTailMillis = 4 << 20, 30_000
	// coldPercent of the memory is what reads from the disk may fill, see mapped.ColdShare.
	coldPercent = 25
)

// reads is what Get keeps from call to call.
type reads struct {
	// memoryPercent is a hundredth of the memory, in bytes.
	memoryPercent int64
	// recoveredTo is the end of the log at the start; records before it may have to come from the disk.
	recoveredTo int64
	records     sync.Pool // *codec.Record for filters
	cursors     sync.Pool // *cursor

	// A read at seenAt found the log to end at seenEnd. recentFrom is an earlier such end; see recent.
	seenAt, seenEnd, recentFrom atomic.Int64
}

// setUp is called when the end of the log is known.
func (r *reads) setUp(o *base.Settings, end PhyOffset) {
	memory := o.MemoryBytes
	if memory == 0 {
		memory = machineMemory("/")
	}
	r.memoryPercent, r.recoveredTo = memory/100, int64(end)
	r.seenAt.Store(o.Clock.Millis())
	r.seenEnd.Store(int64(end))
	r.recentFrom.Store(int64(end))
}

// recent returns an offset from which on the log, which ends at end, was written moments ago. The tail of a quiet log may
// have left the memory like any other part.
func (r *reads) recent(nowMillis, end int64) int64 {
	if age := nowMillis - r.seenAt.Load(); age > hotTailMillis/2 || age < -hotTailMillis {
		from := r.seenEnd.Swap(end)
		if age > hotTailMillis || age < 0 {
			from = end
		}
		r.recentFrom.Store(from)
		r.seenAt.Store(nowMillis)
	}
	return r.recentFrom.Load()
}

// Get reads messages of one queue from req.Offset on (Java DefaultMessageStore.getMessage):
//
//	condition                        status                 NextOffset
//	no such queue                    GetNoMatchedLogicQueue 0
//	the queue never had a message    GetNoMessageInQueue    0
//	offset < min                     GetOffsetTooSmall      min
//	offset = max                     GetOffsetOverflowOne   offset
//	max < offset <= next to be put   GetOffsetOverflowOne   offset (ours: a master has not confirmed what is between)
//	offset > max                     GetOffsetOverflowBadly max
//	entry not readable               GetOffsetFoundNull     first offset of the next ConsumeQueue file
//	nothing passed the filter        GetNoMatchedMessage    behind the last entry looked at
//	records are gone from the log    GetMessageWasRemoving  behind them
//	an entry waits for its repair    GetNoMatchedMessage    that entry
//	a repair may bring earlier ones  GetNoMatchedMessage    offset (ours, for offset < min; see MinOffset)
//	the range is not in memory       GetCold                offset (ours; only without AllowCold)
//	an archive cannot be read        GetUnavailable         offset (ours)
//	an archive may number the queue  GetUnavailable         offset (ours, on a master; at 0 only Err is set, with AllowCold)
//	else                             GetFound               behind the last entry looked at
//
// A slave's rule, to answer the asked offset instead of a corrected one, is the broker's.
//
// One call looks at max(MaxFilterMessageSize, 20·MaxMsgs) bytes of one ConsumeQueue file and returns at most MaxMsgs
// messages and MaxBytes, and of data that counts as in memory MaxTransferCountInMemory and MaxTransferBytesInMemory, of
// older data the …OnDisk limits. The first message is always returned whole.
//
//	per call     no lock, no allocation once res has capacity, no system call while the range is known to be resident
//	per message  its entry, header and lengths are compared; a run of records in the log is one segment
//
// Without AllowCold nothing that is not in memory is touched, and res says GetCold if not even the first message is.
// With it, pieces of 256 KiB are read in first, so that no page fault stops a scheduler thread (see
// mapped.ReadAheadService).
func (s *MessageStore) Get(req *GetRequest, res *GetResult) {
	res.Messages.Release()
	res.Status, res.Count, res.SuggestSlave, res.ColdBytes, res.Err = GetNoMatchedLogicQueue, 0, false, 0, nil
	res.NextOffset, res.MinOffset, res.MaxOffset, res.HiddenEnd = 0, 0, 0, 0
	cq := s.queues.Lookup(req.Topic, req.QueueID)
	var start, end int64
	awaited := false
	if cq != nil {
		if start, end = cq.Bounds(); int64(req.Offset) < start {
			_, awaited = s.repairs.AwaitsFront(cq)
			start, end = cq.Bounds()
		}
	}
	if end == 0 && (req.Offset > 0 || req.AllowCold) && !s.Following() { // an archive makes a queue before it numbers it
		if res.Err = s.archives.unnumbered(req.Topic, req.QueueID); res.Err != nil && req.Offset > 0 {
			res.Status, res.NextOffset = GetUnavailable, req.Offset
		}
	}
	if cq == nil || res.Err != nil {
		s.stats.got(res)
		return
	}
	var floor int64
	if !req.IncludeHidden {
		floor = s.floorOffset(cq, end)
	}
	res.MaxOffset, res.MinOffset, res.HiddenEnd = QueueOffset(end), QueueOffset(max(start, floor)), QueueOffset(floor)
	below := req.Offset < res.MinOffset
	switch {
	case req.Offset > res.MaxOffset && req.Offset <= s.NextOffset(req.Topic, req.QueueID):
		res.Status, res.NextOffset = GetOffsetOverflowOne, req.Offset
	case res.MaxOffset == 0:
		res.Status = GetNoMessageInQueue
	case below:
		res.Status, res.NextOffset = GetOffsetTooSmall, res.MinOffset
	case req.Offset == res.MaxOffset:
		res.Status, res.NextOffset = GetOffsetOverflowOne, req.Offset
	case req.Offset > res.MaxOffset:
		res.Status, res.NextOffset = GetOffsetOverflowBadly, res.MaxOffset
	default:
		below = s.getFrom(cq, req, res) || res.Status == GetOffsetFoundNull
	}
	if a, first := s.archives.next(req.Topic, req.QueueID, floor); a != nil {
		if res.MinOffset = min(res.MinOffset, QueueOffset(first)); req.Offset < res.MinOffset {
			res.NextOffset = res.MinOffset
		} else if below {
			s.getArchived(a, cq, req, res)
		}
	}
	if awaited && int64(req.Offset) < start {
		s.holdAtFront(cq, req, res, floor, start)
	}
	s.stats.got(res)
}

// holdAtFront keeps a read from being moved up to the queue's first entry, at start; see awaitedFront.
func (s *MessageStore) holdAtFront(cq queue.Queue, req *GetRequest, res *GetResult, floor, start int64) {
	if int64(res.MinOffset) >= start {
		res.MinOffset = QueueOffset(floor)
	}
	switch {
	case req.Offset < res.MinOffset:
		res.NextOffset = res.MinOffset
	case res.Count > 0 || int64(res.NextOffset) < start: // an archive has answered
	case !req.AllowCold:
		res.Status, res.NextOffset = GetCold, req.Offset
	default:
		res.Status, res.NextOffset = GetNoMatchedMessage, req.Offset
		s.repairs.RepairEntry(cq, recovery.BeforeFront, !req.NoPause)
	}
}

// maxRepairs bounds the repairs that one read waits for.
const maxRepairs = 3

// getFrom reads from an offset that the queue has. A read that cannot get past a suspect entry has it repaired, if it may
// wait; otherwise it answers GetCold, and is repeated by somebody who may.
// expired tells that it has passed over entries whose log file was deleted a moment ago.
func (s *MessageStore) getFrom(cq queue.Queue, req *GetRequest, res *GetResult) (expired bool) {
	for tries := 0; ; tries++ {
		g := s.newGetter(cq, req, res)
		fault := g.run()
		if res.Count > 0 || !g.suspect && fault == nil {
			return g.expired
		}
		if !req.AllowCold {
			g.cold()
			return false
		}
		if res.Status = GetNoMatchedMessage; tries == maxRepairs || !s.repairs.RepairEntry(cq, g.index, !req.NoPause) {
			return g.expired
		}
	}
}

// getter is the state of one Get.
type getter struct {
	s      *MessageStore
	cq     queue.Queue
	head   *queue.Head
	cursor *queue.Cursor
	tuning *base.Tuning
	req    *GetRequest
	res    *GetResult
	maxPhy int64
	// hotBytes behind the end of the log count as in memory for the limits of an answer and for SuggestSlave.
	hotBytes int64
	// restored is the repairer's Restorations before any entry was read.
	restored int64

	// The run of records being gathered: [from, to) of the log in mf, with one reference.
	mf       *mapped.File
	from, to int64
	bytes    int64 // gathered in all
	pulling  int64 // phyOffset of the last entry looked at

	index   int64 // of the entry being looked at
	expired bool  // see getFrom
	suspect bool  // that entry has to be repaired before the read can go on

	filledTo QueueOffset // end of the last filler looked at

	// knownFrom and knownTo are positions of mf between which it is known to be in memory, besides what is hot.
	knownFrom, knownTo int64

	filter PropertyFilter // of req, if it is one
	look   lookAhead

	horizon       Horizon
	hiding, mixed bool // see watchHorizon
}

// newGetter prepares a read; finish ends it.
func (s *MessageStore) newGetter(cq queue.Queue, req *GetRequest, res *GetResult) getter {
	c, ok := s.reads.cursors.Get().(*queue.Cursor)
	if !ok {
		c = new(queue.Cursor)
	}
	c.Pages, c.WantUnits = mapped.Pager{ReadAhead: s.readAhead, Settings: s.o, MayWait: req.AllowCold}, req.Filter != nil
	g := getter{s: s, cq: cq, head: cq.Info(), req: req, res: res, cursor: c, tuning: s.o.Live(),
		maxPhy: int64(s.cl.MaxOffset()), restored: s.repairs.Restorations()}
	g.hotBytes = s.reads.memoryPercent * int64(g.tuning.AccessMessageInMemoryMaxRatio)
	g.filter, _ = req.Filter.(PropertyFilter)
	g.watchHorizon()
	return g
}

func (g *getter) finish() {
	g.endRun()
	g.s.reads.cursors.Put(g.cursor)
}

// read fills the cursor.
func (g *getter) read(offset int64, n int) queue.ReadStatus {
	status := g.cq.Read(g.cursor, offset, n)
	g.index, g.suspect = g.cursor.Index, status == queue.ReadSuspect
	return status
}

// run looks at entries until a limit is reached. As in Java it looks at so many queue offsets as bytes of entries, were
// each message one entry, would reach MaxFilterMessageSize.
func (g *getter) run() (fault error) {
	defer g.finish()
	defer vfs.CatchFault(vfs.ArmFault(), &fault)
	req, res, entryBytes := g.req, g.res, queue.RefBytes
	if g.head.Kind == base.BatchKind {
		entryBytes = queue.EntryBytes
	}
	span := max((g.tuning.MaxFilterMessageSize+entryBytes-1)/entryBytes, req.MaxMsgs, 1)
	end := req.Offset + min(res.MaxOffset-req.Offset, QueueOffset(span))
	res.Status, res.NextOffset = GetNoMatchedMessage, req.Offset
	for more := true; more && res.NextOffset < end && (res.Count == 0 || res.Count < req.MaxMsgs); {
		n := int(end - res.NextOffset)
		if req.Filter == nil {
			n = min(n, max(req.MaxMsgs-res.Count, 1))
		}
		status := g.read(int64(res.NextOffset), n)
		if status == queue.ReadGone && res.Count == 0 {
			res.Status, res.NextOffset = GetOffsetFoundNull, QueueOffset(g.cursor.Resume)
			return nil
		}
		if status != queue.ReadOK {
			g.stop()
		}
		more = status == queue.ReadOK && g.scan(end) && !g.cursor.Last
	}
	if res.Count == 0 && res.Status == GetMessageWasRemoving {
		res.NextOffset = max(res.NextOffset, min(g.filledTo, res.MaxOffset))
	}
	res.SuggestSlave = g.maxPhy-g.pulling > g.hotBytes
	return nil
}

// scan takes the entries of the cursor before a queue offset; false if the answer ends here.
func (g *getter) scan(end QueueOffset) bool {
	c := g.cursor
	for i := range c.Entries {
		e := &c.Entries[i]
		g.index = c.Index + int64(i)
		if g.req.Filter == nil && runtime.GOARCH == "amd64" {
			g.prefetch(c.Entries, i)
		} else if i%touchEntries == 0 {
			g.touch(c.Entries[i:])
		}
		if g.res.NextOffset >= end || g.batchFull(e.Ref, int(e.Count)) {
			return false
		}
		if g.suspect = !e.Valid(-1); g.suspect || !g.take(e, &c.Units[i]) {
			g.stop()
			return false
		}
		g.res.NextOffset = QueueOffset(e.Next())
	}
	return true
}

// cold ends a scan at something that is not in memory.
func (g *getter) cold() {
	if g.res.Count == 0 {
		g.res.Status, g.res.NextOffset = GetCold, g.req.Offset
	}
}

// stop ends a scan at an entry that take has refused.
func (g *getter) stop() {
	if !g.suspect {
		g.cold()
	}
}

// batchFull tells that the answer must not grow by this record of so many messages (Java isTheBatchFull).
func (g *getter) batchFull(e queue.Ref, messages int) bool {
	o, count := g.tuning, g.res.Count
	if count == 0 {
		return false
	}
	bytes := g.bytes + int64(e.Size)
	maxBytes := int64(maxPullBytes)
	if g.req.MaxBytes > 0 {
		maxBytes = min(maxBytes, max(int64(g.req.MaxBytes), minPullBytes))
	}
	if count+messages > g.req.MaxMsgs || bytes > maxBytes {
		return true
	}
	if g.maxPhy-e.PhyOffset <= g.hotBytes {
		return bytes > int64(o.MaxTransferBytesInMemory) || count+1 > o.MaxTransferCountInMemory
	}
	return bytes > int64(o.MaxTransferBytesOnDisk) || count+1 > o.MaxTransferCountOnDisk
}

// take adds the record of an entry unless a filter or the log leaves it out; false: the scan ends here.
func (g *getter) take(entry *queue.Entry, u *queue.Unit) bool {
	e := entry.Ref
	if e.IsBlank() || e.Size < record.MinBytes {
		return g.skipUnreadable(e)
	}
	filter, tagsKnown := g.req.Filter, true
	if filter != nil {
		var match bool
		if match, tagsKnown = g.matchEntry(filter, entry, u); !match {
			g.pulling = e.PhyOffset
			g.status(GetNoMatchedMessage)
			return true
		}
	}
	b, ok := g.record(e)
	if !ok {
		return g.skipUnreadable(e)
	}
	if !g.inMemory(e.PhyOffset-g.mf.FileFrom, int64(e.Size)) {
		return false
	}
	if state := g.checkRecord(b, entry); state != queue.EntryIntact {
		g.noteFiller(b, QueueOffset(entry.Base))
		return g.skip(e, state)
	}
	g.pulling = e.PhyOffset
	if g.hiding && g.hidden(b) {
		return g.res.Count == 0 // the offsets of an answer have no gap without a filter
	}
	if g.tuning.ColdDataFlowControlEnable {
		g.countCold(e)
	}
	if filter != nil && (!tagsKnown && !g.matchTags(filter, b) ||
		filter.NeedsRecord() && !g.matchRecord(filter, b)) {
		g.status(GetNoMatchedMessage)
		return true
	}
	if e.PhyOffset != g.to || g.to == g.from {
		g.cutRun(e.PhyOffset)
	}
	g.to = e.End()
	g.bytes += int64(e.Size)
	g.res.Count += int(entry.Count)
	g.res.Status = GetFound
	return true
}

// status notes why there is nothing, as long as there is nothing.
func (g *getter) status(status GetStatus) {
	if g.res.Count == 0 {
		g.res.Status = status
	}
}

// record is the bytes of a record; g.mf becomes its file.
func (g *getter) record(e queue.Ref) ([]byte, bool) {
	if e.IsBlank() || e.Size < record.MinBytes || !g.enter(e.PhyOffset) {
		return nil, false
	}
	pos := e.PhyOffset - g.mf.FileFrom
	end := pos + int64(e.Size)
	if end > g.mf.ReadPosition() {
		return nil, false
	}
	return g.mf.Data()[pos:end:end], true
}

// enter makes the file of a position of the log g.mf; false if there is none.
func (g *getter) enter(phyOffset int64) bool {
	if g.mf != nil && g.mf.Contains(phyOffset) {
		return true
	}
	g.endRun()
	mf := g.s.cl.Files.Find(phyOffset)
	if mf == nil || !mf.Acquire() {
		return false
	}
	g.mf, g.knownFrom, g.knownTo = mf, 0, 0
	return true
}

// cutRun hands over the run so far and begins a new one in the same file.
func (g *getter) cutRun(from int64) {
	if g.to > g.from {
		mf := g.mf
		mf.Acquire() // we hold one, so it cannot fail
		g.addRun(mf)
	}
	g.from, g.to = from, from
}

// endRun hands over the last run with the reference of the file.
func (g *getter) endRun() {
	mf := g.mf
	if mf == nil {
		return
	}
	if g.to > g.from {
		g.addRun(mf)
	} else {
		mf.Release()
	}
	g.mf, g.from, g.to = nil, 0, 0
}

func (g *getter) addRun(mf *mapped.File) {
	g.res.Messages.Add(zerocopy.Segment{Bytes: mf.Data()[g.from-mf.FileFrom : g.to-mf.FileFrom], Owner: mf})
}

// hot tells that a position of a log file was written a moment ago.
func (g *getter) hot(mf *mapped.File, pos int64) bool {
	at := mf.FileFrom + pos
	return at >= g.maxPhy-hotTailBytes && at >= g.s.reads.recent(g.cursor.Pages.Millis(), g.maxPhy)
}

// known tells that a range of g.mf is in memory. One question answers for all of a piece of the file, and for those between
// it and the ones before.
func (g *getter) known(pos, n int64) bool {
	if pos >= g.knownFrom && pos+n <= g.knownTo || g.hot(g.mf, pos) {
		return true
	}
	if !g.cursor.Pages.Resident(g.mf, pos, n) {
		return false
	}
	from, to := g.mf.Cache.Piece(g.mf, pos, g.cursor.Pages.Millis())
	if from == g.knownTo {
		from = g.knownFrom
	}
	g.knownFrom, g.knownTo = from, to
	return true
}

// inMemory makes sure that a range of g.mf can be touched: it is in memory, or may be read in and was.
func (g *getter) inMemory(pos, n int64) bool {
	return g.known(pos, n) || g.cursor.Pages.Fetch(g.mf, pos, n)
}
