package store

import (
	"errors"
	"fmt"
	"math"
	"sync/atomic"

	"skylark/store/internal/archive"
	"skylark/store/internal/base"
	"skylark/store/internal/queue"
)

// An archive keeps messages beyond the life of their log files; see Options.Compaction and Options.Tier.
type (
	// ArchiveOptions say where an archive is and what it keeps.
	ArchiveOptions = archive.Options
	// ArchivePolicy says what it keeps of one topic.
	ArchivePolicy = archive.Policy
	// Backfill gives a replica what lies before its log, from the local archive of another.
	Backfill = archive.Backfill
	// LogGap says what a replica lacks because its log began late.
	LogGap = archive.Gap
	// ArchiveOffer is a part of the local archive that one replica offers to another.
	ArchiveOffer = archive.Offer
	// ArchiveListing holds all offers of one replica.
	ArchiveListing = archive.Listing
	// ArchiveWant is an offer that is worth copying.
	ArchiveWant = archive.Want
)

// What a replica without the settings of a tier knows of its group's; see Backfill.GroupTier.
const (
	TierOff      = archive.TierOff
	TierExpected = archive.TierExpected
	TierPossible = archive.TierPossible
	TierUnlisted = archive.TierUnlisted
)

// TierUsedFile exists in the directory of a store that has used tiered storage.
const TierUsedFile = archive.UsedName

// CompactedDir, in the directory of a store, is where Offline expects the bucket of Options.Compaction.
const CompactedDir = archive.CompactedDir

type archives struct {
	drops     atomic.Int64
	compacted *archive.Archive // or nil
	tier      *archive.Archive // or nil
	all       []*archive.Archive
	backfill  *archive.Backfill
}

func (s *MessageStore) wireArchives(o *Options) {
	local := archive.Local{Settings: s.o, CommitLog: s.cl, Queues: s.queues, Dispatched: s.reput.where, Read: s.readToArchive,
		SaveQueueEnds: s.saveQueueEnds, Floor: func(cq queue.Queue) int64 { return s.floorOffset(cq, math.MaxInt64) },
		AwaitsFront: s.repairs.AwaitsFrontBefore}
	if o.Compaction != nil {
		s.archives.compacted = archive.New(*o.Compaction, local)
		s.archives.all = append(s.archives.all, s.archives.compacted)
	}
	if o.Tier != nil {
		s.archives.tier = archive.New(*o.Tier, local)
		s.archives.all = append(s.archives.all, s.archives.tier)
	}
	s.archives.backfill = archive.NewBackfill(s.o, s.archives.compacted, s.archives.tier)
}

// Backfill is called before Start by whoever fills the store's gaps. From then on DropLog keeps the local archive, and reads
// from that fail while it is incomplete.
func (s *MessageStore) Backfill() *Backfill { return s.archives.backfill.Attach() }

// next returns the first offset of a queue, from one on, that an archive has or may have, and that archive; or else nil.
// Both can have parts of a queue if enableCompaction was changed.
func (as *archives) next(topic string, queueID int32, from int64) (found *archive.Archive, first int64) {
	for _, a := range as.all {
		if a.Idle() {
			continue
		}
		if at, ok := a.First(base.QueueKey{Topic: topic, QueueID: queueID}, from); ok && (found == nil || at < first) {
			found, first = a, at
		}
	}
	return found, first
}

// unnumbered returns an error if a missing queue may still have to start after its last archived offset.
func (as *archives) unnumbered(topic string, queueID int32) error {
	for _, a := range as.all {
		if err := a.Unnumbered(base.QueueKey{Topic: topic, QueueID: queueID}); err != nil {
			return fmt.Errorf("the next offset of %s/%d is unknown: %w", topic, queueID, err)
		}
	}
	return nil
}

// openQueue makes a missing queue, unless it may have messages in an archive that has not numbered it yet.
func (s *MessageStore) openQueue(topic string, queueID int32) (queue.Queue, error) {
	if cq := s.queues.Lookup(topic, queueID); cq != nil {
		return cq, nil
	}
	if err := s.archives.unnumbered(topic, queueID); err != nil && s.queues.Lookup(topic, queueID) == nil {
		return nil, fmt.Errorf("%w: %w", ErrNotWritable, err)
	}
	return s.queues.Open(topic, queueID), nil
}

// LogDrops counts the calls of DropLog, after each of which FetchCompacted is due again.
func (s *MessageStore) LogDrops() int64 { return s.archives.drops.Load() }

// secureArchives returns nil if no archive needs the log before end any more.
func (s *MessageStore) secureArchives(end int64) error {
	if err := s.archives.backfill.HoldsLog(); err != nil {
		return err
	}
	for _, a := range s.archives.all {
		if err := a.Secure(end); err != nil {
			return fmt.Errorf("%s storage: %w", a.Kind(), err)
		}
		if s.flushQueues.cover(end); !a.Idle() && s.flushQueues.behind(PhyOffset(end)) > 0 {
			return errors.New("store: the queues are not flushed, and a crash would give archived offsets again")
		}
	}
	return nil
}

// readToArchive is archive.Local.Read.
func (s *MessageStore) readToArchive(dst []byte, cq queue.Queue, offset int64) (_ []byte, first, next int64, err error) {
	_, end := cq.Bounds()
	res := GetResult{MaxOffset: QueueOffset(end)}
	defer res.Messages.Release()
	s.getFrom(cq, &GetRequest{Offset: QueueOffset(offset), MaxMsgs: 64, AllowCold: true, Verify: true,
		IncludeHidden: true}, &res) // a horizon can be taken back
	if next = int64(res.NextOffset); next <= offset || res.Status == GetOffsetFoundNull {
		return nil, 0, 0, fmt.Errorf("store: offset %d of %s cannot be read now: %v", offset, cq.Info().Dir(""), res.Status)
	}
	dst, err = res.Messages.TryAppendTo(dst)
	return dst, next - int64(res.Count), next, err
}

// FetchCompacted gives a replica the messages of a locally archived queue that its log lacks. The master had the offsets
// [from, to) before its log reached logEnd. pull returns its records from an offset on, and the offset behind them.
func (s *MessageStore) FetchCompacted(topic string, queueID int32, from, to QueueOffset, logEnd PhyOffset,
	pull func(offset int64) (records []byte, next int64, err error)) error {
	if s.archives.compacted == nil || !base.IsTopicDirName(topic) || queueID < 0 {
		return fmt.Errorf("store: queue %d of %q cannot be compacted here", queueID, topic)
	}
	return s.archives.compacted.Fetch(base.QueueKey{Topic: topic, QueueID: queueID},
		base.Range{From: max(int64(from), 0), To: int64(to)}, int64(logEnd), pull)
}
