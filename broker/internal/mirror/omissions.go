package mirror

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/internal/wording"
)

// warning words the refusal of a topic for the operator.
func warning(ids wording.Table, name string, refusal error) string {
	if kind := heldKinds[name]; kind != "" {
		return ids.Sprintf("the source does not let its %s be read, so promote --force would lose them, and status cannot count "+
			"them: %v", kind, refusal)
	}
	if codec.IsRetryTopic(name) {
		return ids.Sprintf("topic %s is not mirrored, so the offsets of its group do not follow: %v", name, refusal)
	}
	what := ids.Sprintf("topic %s", name)
	if group, ok := strings.CutPrefix(name, groupPrefix); ok {
		what = ids.Sprintf(groupPrefix+"%s", group)
	}
	return ids.Sprintf("%s is not mirrored: %v", what, refusal)
}

// blindSpots warns of waiting messages in topics that the source does not list.
func (s *source) blindSpots(ids wording.Table, c *catalog) (warnings []string) {
	for _, name := range codec.WaitingTopics() {
		if c.topics[name] == nil && (name != codec.TimerTopic || s.hasPop(c)) {
			warnings = append(warnings, warning(ids, name, wording.Errorf("it shows no topic %s", name)))
		}
	}
	if s.traits.hidesWaiting && c.mirrors.Instance == "" {
		warnings = append(warnings, warning(ids, codec.TimerTopic, errors.New("it keeps timers or transactions in RocksDB")))
	}
	if t := c.topics[codec.ScheduleTopic]; t != nil && len(strings.Fields(s.traits.levels)) > int(t.ReadQueueNums) {
		warnings = append(warnings,
			warning(ids, codec.ScheduleTopic, wording.Errorf("it hides delay levels above %d", t.ReadQueueNums)))
	}
	return warnings
}

// covers reports whether a topic belongs to the mirror, or has the retries or dead letters of one that does.
func (s *source) covers(rec *record, name string) bool {
	return s.wants(name) || rec.topics[name].State == insight.Following
}

// omissions warns of all that a mirror leaves at the source, although nothing was refused.
func (svc *Service) omissions(ids wording.Table, src *source, c *catalog, rec *record) (warnings []string) {
	for name, t := range c.topics {
		switch _, known := rec.topics[name]; {
		case !src.covers(rec, name), c.static[name] != nil:
		case rec.Closed && !known:
			warnings = append(warnings, warning(ids, name, errors.New("the mirror was promoted without it")))
		case t.WriteQueueNums > t.ReadQueueNums:
			warnings = append(warnings, ids.Sprintf("topic %s has %d write queues, of which the source lets only %d be read",
				name, t.WriteQueueNums, t.ReadQueueNums))
		}
	}
	slices.Sort(warnings)
	if mode := src.traits.defaultMode; mode != "" && mode != fmt.Sprint(svc.o.Config.Broker().DefaultMessageRequestMode) {
		warnings = append(warnings, ids.Sprintf("set defaultMessageRequestMode=%s as at the source, or groups miss retries", mode))
	}
	if size := src.traits.maxMessageSize; size > svc.o.Config.Store().MaxMessageSize {
		warnings = append(warnings, ids.Sprintf("set maxMessageSize=%d as at the source, or a larger message stops its queue",
			size))
	}
	if levels := strings.Fields(src.traits.levels); len(levels) > 0 &&
		!slices.Equal(levels, strings.Fields(svc.o.Config.Store().MessageDelayLevel)) {
		warnings = append(warnings, ids.Sprintf("set messageDelayLevel=%s as at the source, or delays change with the move",
			src.traits.levels))
	}
	if src.traits.hasTimer && !svc.o.Config.Store().TimerWheelEnable {
		warnings = append(warnings, "set timerWheelEnable=true, or promote --force delivers no timer message")
	}
	return slices.Concat(src.leftBehind(ids, c, rec), src.blindSpots(ids, c), warnings)
}

// leftBehind warns of the data that no mirror can copy, whatever its patterns, and from the first promotion on of the topics
// that they leave out. Each kind takes one line, so that the limit of warnings hides none.
func (s *source) leftBehind(ids wording.Table, c *catalog, rec *record) (warnings []string) {
	lists, leaving := map[string][]string{}, rec.leaving()
	for name := range c.topics {
		if c.static[name] != nil {
			lists["static topics"] = append(lists["static topics"], name)
		} else if leaving && s.isOrdinary(name) && !s.wants(name) {
			lists["topics outside --topics"] = append(lists["topics outside --topics"], name)
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(lists)) {
		slices.Sort(lists[kind])
		warnings = append(warnings, ids.Sprintf("this mirror leaves the %s at the source (%d): %s", kind, len(lists[kind]),
			strings.Join(lists[kind], ", ")))
	}
	switch {
	case s.asConsumer():
		warnings = append(warnings, "the source does not show whether it has other topics, lite topics or light queues; "+
			"they are not mirrored")
	case s.traits.mayHaveLight:
		warnings = append(warnings, "the source may have light queues (enableLmq); "+
			"except for lite topics, they and their offsets are not mirrored")
	}
	return warnings
}

// omitted names what the source has and the mirror should copy, but does not.
func (r *runner) omitted(c *catalog) []string {
	rec, names := r.record(), slices.Collect(maps.Keys(r.removed.needed))
	for name := range r.refused {
		if heldKinds[name] == "" && (c.topics[name] != nil || strings.HasPrefix(name, groupPrefix)) {
			names = append(names, name)
		}
	}
	for name, t := range c.topics {
		if _, known := rec.topics[name]; r.src.covers(rec, name) &&
			(rec.Closed && !known || t.WriteQueueNums > t.ReadQueueNums) {
			names = append(names, name)
		}
	}
	for _, name := range r.src.brokerNames {
		if rec.Covered != nil && !slices.Contains(rec.Covered, name) {
			names = append(names, "broker "+name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// lackingOlder names the topics in which the source serves messages that it had let expire when the copy began. Each
// replica expires on its own, so a failover there can bring them back.
func (r *runner) lackingOlder() []string {
	if r.producersWait() {
		return r.lacking
	}
	rec, names := r.record(), map[string]bool{}
	for k, l := range r.links {
		if t := rec.topics[k.topic]; !names[k.topic] && t.ordinary() && t.copies() && int(k.id) < len(t.Queues) &&
			t.Queues[k.id].Expired && r.lacksBefore(k, l.status(), t.Queues[k.id].Start) {
			names[k.topic] = true
		}
	}
	r.lacking = slices.Sorted(maps.Keys(names))
	return r.lacking
}

// lacksBefore reports whether the source may serve a message before start that this broker would serve too.
func (r *runner) lacksBefore(k queueKey, s linkStatus, start codec.QueueOffset) bool {
	st, own := r.svc.o.Store, r.svc.o.Topics.Get(k.topic)
	if s.problem != nil || s.removed || s.sourceFirst < 0 || s.sourceFirst >= start || own == nil || own.Compaction ||
		st.MinOffset(k.topic, k.id) > start {
		return false
	}
	serves := func(at codec.QueueOffset) bool { // an entry may be hidden or blank
		res, err := r.src.pull(r.ctx, k, at, 1)
		if err != nil {
			return true
		}
		defer bodies.Put(res.Body)
		rec, err := codec.ParseRecord(res.Body, false)
		return err == nil && rec.QueueOffset < start && rec.StoreTimestamp >= st.Horizon(k.topic).Before
	}
	return serves(start-1) || serves(s.sourceFirst)
}

// seesAllWaiting reports whether the source shows every delayed message and open transaction.
func (r *runner) seesAllWaiting(c *catalog) bool {
	return len(r.src.blindSpots(wording.Table{}, c)) == 0 && !slices.ContainsFunc(heldTopics, func(name string) bool {
		return name != codec.OpHalfTopic && r.refused[name] != nil
	})
}

// ownAttributes warns of those that an existing topic has only here. On the way back, the source may have removed them.
func (a *admission) ownAttributes(ids wording.Table, name string) (warnings []string) {
	if t := a.svc.o.Topics.Get(name); t != nil && !a.src.asConsumer() {
		for _, key := range slices.Sorted(maps.Keys(t.Config.Attributes)) {
			if _, shared := a.catalog.topics[name].Attributes[key]; !shared {
				warnings = append(warnings, ids.Sprintf("topic %s has the attribute %s only here, and keeps it", name, key))
			}
		}
	}
	return warnings
}

// attributeWarnings names the attributes of the source's topics and groups that are left out, because they are invalid here.
func (r *record) attributeWarnings(ids wording.Table, c *catalog) (warnings []string) {
	f := func(what string, source map[string]string, inherited []string, check func(key, value string) error) {
		for key, value := range source {
			if slices.Contains(inherited, key) {
				continue
			}
			if err := check(key, value); err != nil {
				warnings = append(warnings,
					ids.Sprintf("%s is mirrored without its attribute %s; correct it at the source: %v", what, key, err))
			}
		}
	}
	for name, t := range r.topics {
		if source := c.topics[name]; source != nil && t.exact() && len(source.Attributes) > 0 {
			f(ids.Sprintf("topic %s", name), source.Attributes, t.Inherited, checkTopicAttribute)
		}
	}
	for name, g := range r.groups {
		if source := c.groups[name]; source != nil && len(source.Attributes) > 0 {
			f(ids.Sprintf(groupPrefix+"%s", name), source.Attributes, g.Inherited, checkGroupAttribute)
		}
	}
	slices.Sort(warnings)
	return warnings
}

// permissionWarnings names the topics that take sends at neither site. A promotion cannot keep them so, since the source may
// have been closed for that very promotion.
func (r *record) permissionWarnings(ids wording.Table, c *catalog) (warnings []string) {
	for name, t := range c.topics {
		if t.Perm&codec.PermWrite == 0 && r.topics[name].State == insight.Mirrored && !r.referral.Moving() {
			warnings = append(warnings,
				ids.Sprintf("topic %s is read-only at the source, but a promotion makes it writable here", name))
		}
	}
	slices.Sort(warnings)
	return warnings
}
