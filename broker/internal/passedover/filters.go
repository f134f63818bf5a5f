package passedover

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"skylark/broker/conn"
	"skylark/codec/body"
)

// NoteInterval is how often NoteFilters should be called.
const NoteInterval = time.Second

// maxFilters and maxFilterBytes bound the expressions to 16 MiB. Other filters count only from their first use at a master.
const maxFilters, maxFilterBytes = 4096, 4096

// groupFilter is one of the different filters of a group. They are saved and replicated, because the next master serves one
// member before it has heard of the others. A group with one filter has none, so its pulls stay on the event loop.
type groupFilter struct{ topic, group, kind, expression string }

const filterKeyFormat = "%q %q %q %q"

func (f groupFilter) key() string {
	return fmt.Sprintf(filterKeyFormat, f.topic, f.group, f.kind, f.expression)
}

// NoteFilters records the filters of the groups whose members differ. A filter stays for a member's lifetime after that,
// since a master often loses its members just before it ends. Only a master's view counts.
func (t *Tracker) NoteFilters(isMaster bool) {
	var current []groupFilter
	t.Consumers.EachDiffering(func(group, topic string, s *conn.Subscription) {
		if isMaster && s.Err == nil && len(s.Data.SubString) <= maxFilterBytes {
			current = append(current, groupFilter{topic, group, s.Data.ExpressionType, s.Data.SubString})
		}
	})
	now := t.Clock.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, f := range current {
		if _, known := t.filters[f]; known {
			t.filters[f] = now
		} else if len(t.filters) < maxFilters {
			t.setFilter(f, true)
		}
	}
	for f, seen := range t.filters {
		if !isMaster {
			t.filters[f] = now
		} else if now.Sub(seen) > conn.ExpiredTimeout {
			t.setFilter(f, false)
		}
	}
}

// ExpectFilters is called when this broker begins as a master. What only the last master's filters want stays pending, so
// it counts if their members come back, and not if a deploy has ended meanwhile.
func (t *Tracker) ExpectFilters() {
	t.mu.Lock()
	filters := slices.Collect(maps.Keys(t.filters))
	t.mu.Unlock()
	for _, f := range filters {
		if s, err := conn.NewSubscription(&body.SubscriptionData{SubString: f.expression, ExpressionType: f.kind}); err == nil {
			t.Consumers.Expect(f.group, f.topic, s)
		}
	}
}

// setFilter adds or removes a filter. The caller holds mu.
func (t *Tracker) setFilter(f groupFilter, present bool) {
	if t.filters == nil {
		t.filters = map[groupFilter]time.Time{}
	}
	if t.filters[f] = t.Clock.Now(); !present {
		delete(t.filters, f)
	}
	t.file.MarkChanged()
	t.unsharedFilters.Add(f)
}

// encodeFilter returns a filter's value in the table, or nil. Its key says everything. The caller holds mu.
func (t *Tracker) encodeFilter(f groupFilter) []byte {
	if _, present := t.filters[f]; present {
		return []byte("{}")
	}
	return nil
}
