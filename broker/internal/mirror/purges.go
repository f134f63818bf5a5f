package mirror

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"skylark/codec"
)

// A purge does not follow, because after a mistake the copy is all that is left. The mirror reports it instead, for as long
// as this broker serves a purged message or its retry.

// purgeScan has, for each retry queue, the offset before which no record falls under one of some purges.
type purgeScan struct {
	purges map[string]int64
	clean  map[queueKey]codec.QueueOffset
}

// unpurged lists the topics whose purge at the source makes a difference.
func (r *runner) unpurged(c *catalog) (names []string) {
	rec, purges := r.record(), maps.Clone(c.mirrors.Purged)
	leaving := rec.leaving()
	maps.DeleteFunc(purges, func(name string, before int64) bool {
		t := rec.topics[name]
		return !t.exact() && (t.ordinary() || leaving) || r.svc.o.Store.Horizon(name).Before >= before
	})
	if len(purges) == 0 {
		return nil
	} else if !maps.Equal(purges, r.purgeScan.purges) {
		r.purgeScan = purgeScan{purges, map[queueKey]codec.QueueOffset{}}
	}
	for k := range r.links {
		if before, purged := purges[k.topic]; purged && r.servesPurged(k, before) {
			names = append(names, k.topic)
		} else if name := r.findPurgedRetry(k); name != "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// servesPurged asks the source too, which may have got older messages from a mirror of its own since the purge.
func (r *runner) servesPurged(k queueKey, before int64) bool {
	st := r.svc.o.Store
	first := st.MinOffset(k.topic, k.id)
	if max(first, 0) >= st.MaxOffset(k.topic, k.id) || st.StoreTimeOf(k.topic, k.id, first) >= before {
		return false
	} else if !r.record().topics[k.topic].exact() { // its offsets need not be the source's
		return true
	}
	theirs, err := r.src.first(r.ctx, k)
	return err != nil || first < theirs
}

// findPurgedRetry returns the topic of a queue's first retry of a purged message, or "".
func (r *runner) findPurgedRetry(k queueKey) (name string) {
	if !codec.IsRetryTopic(k.topic) {
		return ""
	}
	scan := &r.purgeScan
	// After an error the next round goes on from the same place.
	_, _ = r.svc.walk(r.ctx, k, visible, scan.clean[k], math.MaxInt64, func(rec *codec.Record) bool {
		if topic, millis := originOf(rec); millis < scan.purges[topic] {
			name = topic
			return true
		}
		scan.clean[k] = rec.QueueOffset + 1
		return false
	})
	return name
}

// originOf returns the topic of a retry, and the store time by which a purge judges it.
func originOf(rec *codec.Record) (topic string, millis int64) {
	origin, _ := rec.Property(codec.PropOriginStored)
	digits, topic, _ := strings.Cut(string(origin), " ")
	if millis, err := strconv.ParseUint(digits, 10, 63); err == nil {
		return topic, int64(millis)
	}
	named, _ := rec.Property(codec.PropRetryTopic)
	return string(named), rec.StoreTimestamp
}
