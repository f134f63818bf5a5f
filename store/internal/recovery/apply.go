package recovery

import "fmt"

// Apply carries a plan out and reports what it found.
func (r *Repairer) Apply(steps []Step) error {
	for _, step := range steps {
		for _, f := range step.Findings {
			r.report(f)
		}
		if step.apply == nil {
			continue
		}
		if err := step.apply(); err != nil {
			return fmt.Errorf("store: recovery: %w", err)
		}
	}
	return nil
}

// report tells the operator of a finding.
func (r *Repairer) report(f Finding) {
	pos := int64(f.PhyOffset) % r.o.MappedFileSizeCommitLog
	where := []any{"file", f.File, "position", pos, "phyOffset", f.PhyOffset, "sizeBytes", f.Bytes, "reason", f.Detail}
	switch f.Kind {
	case TornTail:
		r.o.Log.Warn("unconfirmed end of the commit log is moved to "+DirName+"/", where...)
		r.o.Truncated(f.File, pos, f.Bytes, f.Detail)
	case LostMessages, MissingLog:
		r.o.Log.Error("commit log files are missing; consumers skip what was there unless a replica has a copy", where...)
		r.o.Truncated(f.File, pos, f.Bytes, f.Detail)
	case DamagedLog:
		r.damagedRecords.Add(1)
		if f.Topic != "" {
			where = append(where, "topic", f.Topic, "queueId", f.QueueID, "queueOffset", f.QueueOffset)
		}
		r.o.Log.Error("damaged record in the commit log; consumers skip it unless a replica has a copy", where...)
	default:
		r.o.Log.Warn("damaged file", "file", f.File, "reason", f.Detail, "repair", f.Repair)
	}
}
