package mirror

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/internal/wording"
)

// maxWarnings bounds the warnings of a mirror, and maxProblems the queues whose problem is spelt out.
const maxWarnings, maxProblems = 20, 1000

const shortened = "%.500s"

// shorten bounds a text that the source has had a part in.
func shorten(text string) string { return fmt.Sprintf(shortened, text) }

func limitWarnings(ids wording.Table, list []string) []string {
	if n := len(list) - maxWarnings; n > 0 {
		list = append(list[:maxWarnings], ids.Sprintf("and %d more", n))
	}
	for i := range list {
		list[i] = ids.Cut(list[i], len(shorten(list[i])))
	}
	return list
}

// describe publishes what a survey has shown.
func (r *runner) describe(s *survey) {
	ids := wording.Table{}
	warnings, unsearchable := r.removed.warnings(ids)
	warnf := func(format string, args ...any) { warnings = append(warnings, ids.Sprintf(format, args...)) }
	warnings = append(warnings, r.svc.omissions(ids, r.src, s.catalog, r.record())...)
	if r.pops.hidden != nil {
		warnings = append(warnings, r.src.popWarning(ids, r.pops.hidden))
	} else if s.safe == nil && !r.Paused {
		warnings = append(warnings, "consumer offsets wait until the source's popped messages are read")
	}
	if r.mayHideRetries() && r.record().leaving() {
		warnings = append(warnings, unseenRetries)
	}
	for _, name := range slices.Sorted(maps.Keys(r.refused)) {
		warnings = append(warnings, warning(ids, name, r.refused[name]))
	}
	omitted := r.omitted(s.catalog)
	for _, name := range slices.Sorted(slices.Values(r.keptGroups)) {
		omitted = append(omitted, groupPrefix+name)
		warnf("group %s is deleted at the source, and stays here until no queue fails", name)
	}
	for _, name := range r.lackingOlder() {
		if !slices.Contains(omitted, name) {
			omitted = append(omitted, name)
		}
		advice := "wait until they expire there"
		if r.record().topics[name].exact() {
			advice = "wait until they expire there, or delete the topic here to copy it anew"
		}
		warnf("topic %s lacks old messages that the source serves again; %s", name, advice)
	}
	for _, name := range r.unpurged(s.catalog) {
		omitted = append(omitted, insight.OmittedPurge+name)
		warnf("topic %s has messages here that the source has purged; to follow, run: topic purge %s --before %s",
			name, name, time.UnixMilli(s.catalog.mirrors.Purged[name]).UTC().Format(time.RFC3339Nano))
	}
	for _, name := range slices.Sorted(maps.Keys(r.heldBack)) {
		if r.heldBack[name] && r.record().topics[name].exact() {
			warnf("some offsets of topic %s wait until its queues, retries and dead letters are copied", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(r.changedUsers)) {
		omitted = append(omitted, insight.OmittedUser+name)
		warnf("user %s %v", name, r.changedUsers[name])
	}
	warnings = append(warnings, r.record().permissionWarnings(ids, s.catalog)...)
	warnings = append(warnings, r.record().attributeWarnings(ids, s.catalog)...)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.report.Warnings, r.warningIDs, r.report.Upstream = limitWarnings(ids, warnings), wording.Table{}, s.catalog.upstream()
	r.warningIDs.Take(ids, r.report.Warnings...)
	r.report.SourceBrokers, r.report.Omitted = r.src.brokerNames, omitted[:min(len(omitted), maxProblems)]
	r.forwards.Store(s.catalog.mirrors.Forwards && r.Spec.Broker == r.svc.o.Config.Broker().BrokerName)
	r.report.HidesPops, r.report.Unsearchable = r.pops.hidden != nil, unsearchable
	r.report.HoldsOffsets = r.pops.hidden != nil && s.safe == nil
}

// skipWarnings need no survey, so they outlast the source.
func (r *record) skipWarnings(ids wording.Table) (warnings []string) {
	for name, t := range r.topics {
		if t.Skipped > 0 {
			warnings = append(warnings, ids.Sprintf("the source had no message at %d offsets of topic %s; the log says where",
				t.Skipped, name))
		}
	}
	slices.Sort(warnings)
	return limitWarnings(ids, warnings)
}

// List describes the mirrors. It waits for neither disk nor network.
func (svc *Service) List(h *insight.MirrorHeader) *insight.MirrorList {
	list := &insight.MirrorList{Instance: svc.instance, Mirrors: []insight.Mirror{}, Phrases: wording.Table{}}
	records := svc.table.view.Load().mirrors
	for _, name := range slices.Sorted(maps.Keys(records)) {
		if h.Name == "" || h.Name == name {
			list.Mirrors = append(list.Mirrors, svc.status(list.Phrases, name, records[name], h.Queues))
		}
	}
	return list
}

// ListForMirror adds what the mirror of another cluster needs. It may wait for the disk.
func (svc *Service) ListForMirror(h *insight.MirrorHeader) *insight.MirrorList {
	list := svc.List(h)
	list.Closed, list.Passed = svc.o.Retirement()
	list.Forwards, list.Millis = true, svc.o.Clock.Millis()
	if f := svc.forwarding.Load(); f != nil {
		list.ForwardsTo = &f.addr
	}
	list.Void, list.Purged = svc.table.view.Load().void, map[string]int64{}
	list.Deleted, list.Shown = map[string]codec.PhyOffset{}, svc.o.Store.DispatchedWhere()
	list.Stored, list.Owed, list.Unbegun = map[string]int32{}, svc.owed(), svc.o.UnbegunLite()
	for _, t := range svc.o.Topics.All() {
		listed := max(t.Config.ReadQueueNums, t.Config.WriteQueueNums)
		if codec.IsDLQTopic(t.Name) { // an unreadable queue of any other topic stops the mirror
			listed = t.Config.ReadQueueNums
		}
		for _, id := range svc.o.Store.Queues(t.Name) {
			if id >= max(listed, list.Stored[t.Name]) &&
				svc.o.Store.MinOffset(t.Name, id) < svc.o.Store.MaxOffset(t.Name, id) {
				list.Stored[t.Name] = id + 1
			}
		}
		if at := svc.o.Store.DeletedBefore(t.Name); at > 0 {
			list.Deleted[t.Name] = at
		}
	}
	svc.o.Horizons.Each(func(topic string, _ time.Duration, before int64) {
		if before > 0 {
			list.Purged[topic] = before
		}
	})
	return list
}

func (svc *Service) status(ids wording.Table, name string, rec *record, allQueues bool) (m insight.Mirror) {
	var links map[queueKey]*link
	now, problems := svc.o.Clock.Millis(), 0
	if r := svc.runner(name); r != nil {
		r.mu.Lock()
		m, links = r.report, maps.Clone(r.links)
		ids.Add(r.warningIDs)
		if r.problem != nil {
			ids.Add(wording.Errorf(shortened, r.problem))
		}
		if m.Copied = r.copied.Load(); !m.Connected {
			m.LagMillis = max(now-r.heard, 0)
		}
		r.mu.Unlock()
	}
	m.Name, m.Spec, m.Paused, m.Closed, m.Ended = name, rec.Spec, rec.Paused, rec.Closed, rec.ended()
	m.Referral, m.Transport = rec.referral.WithoutTopics(), rec.Transport
	m.Retired, m.CompleteUntil = rec.Retired, max(m.CompleteUntil, rec.progress.Millis)
	m.Warnings = slices.Concat(m.Warnings, rec.skipWarnings(ids))
	for _, topic := range slices.Sorted(maps.Keys(rec.topics)) {
		state := rec.topics[topic]
		t := insight.MirrorTopic{Name: topic, State: state.State}
		for id, stored := range state.Queues {
			q := insight.MirrorQueue{ID: int32(id), Next: stored.Next, SourceEnd: -1, LastTime: stored.LastTime}
			if l := links[queueKey{topic, q.ID}]; l != nil {
				s := l.status()
				q.Next, q.SourceEnd, q.LastTime, q.Stopped = s.next, s.sourceEnd, s.lastTime, isConflict(s.problem)
				if s.problem != nil && problems < maxProblems {
					q.Problem, problems = ids.Sprintf(shortened, s.problem), problems+1
				}
				t.Lag += int64(max(s.sourceEnd-s.next, 0))
				if since := cmp.Or(max(s.lastTime, s.levelTime), l.madeAt); s.sourceEnd > s.next {
					t.LagMillis = max(t.LagMillis, now-since)
				}
			} else if !state.copies() {
				q.SourceEnd = stored.SourceEnd
			}
			if allQueues || q.Stopped || q.Problem != "" {
				t.Queues = append(t.Queues, q)
			}
		}
		m.Topics, m.Lag, m.LagMillis = append(m.Topics, t), m.Lag+t.Lag, max(m.LagMillis, t.LagMillis)
	}
	return m
}
