package mirror

import (
	"slices"

	"skylark/broker/internal/waiting"
	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/internal/shared/referral"
)

// verdict has the findings on which an operator may switch the source off.
type verdict struct{ idle, proven, retired bool }

func (v verdict) exceeds(old verdict) bool {
	return v.idle && !old.idle || v.proven && !old.proven || v.retired && !old.retired
}

// judgeSource finds out whether the source is still needed. level says that all of the survey is here.
func (r *runner) judgeSource(s *survey, level bool) error {
	rec, now := r.record(), r.svc.o.Clock.Now()
	promoted, closed := rec.promoted(), s.catalog.mirrors.Closed || r.src.traits.denied&codec.PermWrite != 0
	if !promoted || r.retriesUnreadable() || r.promotedAt.IsZero() {
		r.promotedAt = now
	}
	w := r.waitingSet(func(topic string) bool { t, known := rec.topics[topic]; return known && t.copies() })
	if promoted || closed {
		if err := w.gather(); err != nil {
			return err
		}
		r.dropAdopted(w, true)
	}
	seesAll, quiet := r.seesAllWaiting(s.catalog) && (r.removed.failure == nil || rec.Retired), true
	r.removed.noteDrained((promoted || closed) && len(w.at) == 0, level)
	if err := r.saveRemoved(); err != nil {
		return err
	}
	empty := r.removed.noneFound(rec.Retired) && level && len(w.at) == 0
	for _, l := range r.links {
		status := l.status()
		empty = empty && !isConflict(status.problem)
		quiet = quiet && (!l.ordinary || now.Sub(status.sentAt) >= routeTime) // else a producer may still have the source's route
	}
	idle := promoted && empty && quiet && now.Sub(r.promotedAt) >= routeTime
	finished, unproven := idle && seesAll && !r.mayHideRetries(), r.removed.unproven()
	proven := finished && unproven == 0
	// Only Skylark refuses late sends. The round after the one that first saw it closed has read all its progress.
	retired := closed && r.sawClosed && empty && seesAll && (quiet || s.catalog.mirrors.Closed)
	v := verdict{idle, proven, retired}
	if v.exceeds(r.confirmed) {
		if err := r.confirm(s); err != nil {
			return err
		}
	}
	r.confirmed = v
	r.mu.Lock()
	r.report.Waiting, r.report.SourceIdle, r.report.Unproven = int64(len(w.at)), proven, idle && !proven
	if r.report.CompleteUntil = r.progress.Millis; !promoted || !seesAll {
		r.timers = nil
	} else if level {
		r.timers = w.timers
	}
	r.mu.Unlock()
	if r.sawClosed = closed; !retired {
		unproven = 0
	}
	hides := retired && r.mayHideRetries()
	if retired == rec.Retired && finished == rec.Finished && unproven == rec.Unproven && hides == rec.HidesRetries {
		return nil
	}
	return inOrder(r.saveProgress, func() error {
		return r.svc.table.redefine(r.name, func(d *definition) {
			d.Retired, d.Finished, d.Unproven, d.HidesRetries = retired, finished, unproven, hides
		})
	})
}

func (r *runner) saveProgress() error {
	e := edit{}
	e.put(progressKey(r.name), r.progress)
	return r.svc.table.applying(e)()
}

// promoted reports whether all topics take sends.
func (r *record) promoted() bool {
	return !r.has(topicState.readOnly) && (r.Closed || r.has(topicState.ordinary))
}

// withoutSource is a round of a mirror whose source was retired and switched off.
func (r *runner) withoutSource() error {
	r.located.Store(nil)
	for _, l := range r.links {
		l.update(func(s *linkStatus) { s.removed, s.problem = true, nil })
	}
	rec := r.record()
	names := slices.DeleteFunc(rec.selected(nil), func(name string) bool { return rec.topics[name].State != insight.Promoting })
	err := inOrder(func() error { return r.cut(names) }, r.open, r.endSwitch)
	if err == nil && rec.referral != nil {
		err = r.refer(func(ref *referral.Referral) { ref.Topics = nil })
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	promoted, proven := r.record().promoted(), rec.Unproven == 0 && !rec.HidesRetries
	r.report.OffsetsFollow, r.timers = true, map[waiting.TimerKey]bool{}
	r.report.SourceIdle, r.report.Unproven = promoted && proven, promoted && !proven
	r.report.Unsearchable = rec.Unproven
	warn := func(applies bool, warning string) {
		if applies && !slices.Contains(r.report.Warnings, warning) {
			r.report.Warnings = append([]string{warning}, r.report.Warnings...)
		}
	}
	warn(rec.HidesRetries, unseenRetries)
	warn(rec.Unproven > 0, offTooEarly)
	return err
}

const offTooEarly = "the source was switched off before the final search for removed queues had ended; " +
	"start it again if one of its topics ever had more queues"
