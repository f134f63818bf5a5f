package recovery

import (
	"encoding/json"
	"errors"
	"path"
	"slices"

	"skylark/internal/persist"
	"skylark/store/internal/base"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/record"
)

// endsName lists the lost ranges in which a queue may end without knowing it. Once the checkpoint has passed them, the log
// alone does not tell them from those that were lost after their dispatch.
const endsName = "queueEnds.lost"

// unknownEnds returns those ranges. Without StopAtLoss they are given up for good, since their offsets may be reused.
func (r *Repairer) unknownEnds() (list []base.Range) {
	if !r.stopsAtLoss() {
		r.GiveUpQueueEnds()
	}
	start := int64(r.cl.MinOffset())
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range r.wanted {
		if w.dispatched && !w.hopeless && w.To > start {
			list = append(list, w.Range)
		}
	}
	return list
}

// AwaitsQueueEnds is MessageStore.AwaitsQueueEnds.
func (r *Repairer) AwaitsQueueEnds() bool { return len(r.unknownEnds()) > 0 }

// GiveUpQueueEnds is MessageStore.GiveUpQueueEnds.
func (r *Repairer) GiveUpQueueEnds() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range r.wanted {
		r.wanted[i].dispatched = false
	}
}

func (r *Repairer) endsFile() persist.File[[]base.Range] {
	parse := func(data []byte) (list []base.Range, err error) {
		text, ok := persist.HexLine.Open(data)
		if !ok {
			return nil, errors.New("wrong checksum")
		}
		err = json.Unmarshal(text, &list)
		return list, err
	}
	return persist.File[[]base.Range]{FS: r.o.FS, Path: path.Join(r.o.RootDir, endsName), Parse: parse}
}

// SaveQueueEnds must come before a checkpoint that passes a lost range. Calls must not overlap.
func (r *Repairer) SaveQueueEnds() (err error) {
	switch list, file := r.unknownEnds(), r.endsFile(); {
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

// LoadQueueEnds awaits what is still lost of the saved ranges, and saves those of this recovery. If the file is damaged,
// any tombstone may be one of them.
func (r *Repairer) LoadQueueEnds() error {
	saved, end := r.endsFile().Read(persist.Main), r.cl.RecordBoundary()
	if r.savedEnds = saved.Value; saved.Err != nil && !saved.Missing() {
		r.o.Log.Warn("the whole commit log is searched for lost records", "err", saved.Err)
		r.savedEnds = []base.Range{{From: int64(r.cl.MinOffset()), To: end}}
	}
	log := commitlog.NewReader(r.o, record.CheckLengths)
	defer log.Files.Close()
	for _, in := range r.savedEnds {
		if in.To = min(in.To, end); log.Intact(in.From) { // or the log was cut, or the file is missing
			if err := r.awaitIn(in); err != nil {
				return err
			}
		}
		r.noteDispatched(in)
	}
	if err := r.SaveQueueEnds(); !base.IsDiskFull(err) { // then the next flush tries again
		return err
	}
	return nil
}
