package recovery

import (
	"cmp"
	"encoding/json"
	"errors"
	"math"
	"path"
	"slices"

	"skylark/internal/persist"
	"skylark/store/internal/base"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/record"
)

// endsName lists the lost ranges in which a queue may begin or end without knowing it. Once the checkpoint has passed them,
// the log alone does not tell them from those that were lost after their dispatch.
const endsName = "queueEnds.lost"

// PassedRange is one of those ranges.
type PassedRange struct {
	base.Range
	// EndsGivenUp means that only the beginnings of queues still wait for it.
	EndsGivenUp bool `json:",omitempty"`
}

// PassedRanges returns them. Without StopAtLoss there are none, and the ends are given up for good, since their offsets may
// be reused.
func (r *Repairer) PassedRanges() (list []PassedRange) {
	if !r.stopsAtLoss() {
		r.GiveUpQueueEnds()
		return nil
	}
	start := int64(r.cl.MinOffset())
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range r.wanted {
		if w.passed != notPassed && !w.hopeless && w.To > start {
			list = append(list, PassedRange{w.Range, w.passed != hidesEnds})
		}
	}
	return list
}

func (r *Repairer) unknownEnds() []PassedRange {
	return slices.DeleteFunc(r.PassedRanges(), func(in PassedRange) bool { return in.EndsGivenUp })
}

// AwaitsQueueEnds is MessageStore.AwaitsQueueEnds.
func (r *Repairer) AwaitsQueueEnds() bool { return len(r.unknownEnds()) > 0 }

// GiveUpQueueEnds is MessageStore.GiveUpQueueEnds.
func (r *Repairer) GiveUpQueueEnds() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range r.wanted {
		r.wanted[i].passed = min(r.wanted[i].passed, hidesFronts)
	}
}

func byStart(a, b base.Range) int {
	return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To))
}

func byRange(a, b PassedRange) int { return byStart(a.Range, b.Range) }

func (r *Repairer) endsFile() persist.File[[]PassedRange] {
	parse := func(data []byte) (list []PassedRange, err error) {
		text, ok := persist.HexLine.Open(data)
		if !ok {
			return nil, errors.New("wrong checksum")
		}
		err = json.Unmarshal(text, &list)
		return list, err
	}
	return persist.File[[]PassedRange]{FS: r.o.FS, Path: path.Join(r.o.RootDir, endsName), Parse: parse}
}

// SaveQueueEnds saves what PassedRanges has returned before a flush of the queues. It comes behind the marks, since only
// these keep the entries of a restored range, and before the checkpoint, which may pass a lost one. Calls must not overlap.
func (r *Repairer) SaveQueueEnds(list []PassedRange) (err error) {
	switch file := r.endsFile(); {
	case slices.Equal(list, r.savedEnds):
	case len(list) == 0:
		if err = errors.Join(file.Remove(persist.Main), r.o.FS.SyncDir(r.o.RootDir)); err == nil {
			r.savedEnds = nil
		}
	default:
		text, _ := json.Marshal(list) // plain structs
		if err = file.Write(persist.HexLine.Wrap(text), persist.Main); err == nil {
			r.savedEnds = list
		}
	}
	return err
}

// LoadQueueEnds awaits what is still lost of the saved ranges, and adds those of this recovery to the file. What was
// restored just before a crash gets its entries again. If the file is damaged, any tombstone may be one of the ranges.
func (r *Repairer) LoadQueueEnds() error {
	saved, end := r.endsFile().Read(persist.Main), r.cl.RecordBoundary()
	if r.savedEnds = saved.Value; saved.Err != nil && !saved.Missing() {
		r.o.Log.Warn("the whole commit log is searched for lost records", "err", saved.Err)
		r.savedEnds = []PassedRange{{Range: base.Range{From: int64(r.cl.MinOffset()), To: end}}}
	}
	log := commitlog.NewReader(r.o, record.CheckLengths)
	defer log.Files.Close()
	var walked int64
	for _, in := range slices.SortedFunc(slices.Values(r.savedEnds), byRange) {
		walk := base.Range{From: in.From, To: min(in.To, end)}
		if !log.Intact(in.From) { // it is damaged or missing, or no record boundary any more after a cut
			walk.From = log.Files.FileStart(in.From)
		}
		if walk.From = max(walk.From, walked); walk.Len() > 0 {
			a, err := r.extendQueues(walk, math.MaxInt, func(d *record.Dispatch) bool { return int64(d.PhyOffset) >= in.From })
			if err != nil {
				return err
			}
			r.AwaitReplica(a)
			walked = a.end
		}
		if r.notePassed(in.Range, hidesFronts); !in.EndsGivenUp {
			r.notePassed(in.Range, hidesEnds)
		}
	}
	list := r.PassedRanges()
	if r.stopsAtLoss() { // the entries that were added just now are not durable
		list = slices.SortedFunc(slices.Values(append(list, r.savedEnds...)), byRange)
	}
	if err := r.SaveQueueEnds(slices.Compact(list)); !base.IsDiskFull(err) { // then the next flush tries again
		return err
	}
	return nil
}
