package recovery

import (
	"slices"

	"skylark/store/internal/base"
)

// More losses than maxWanted are kept as unexamined ranges. Readers and a would-be master wait for such a range as for any
// other. The log tells again what is lost in it, a part at a time, as the list gets shorter.

// examineStep is how many losses, and how many files, are examined at a time.
const examineStep = maxWanted / 16

// makeRoom shortens the full list. A hopeless range is dropped, which costs only another question. Failing that, the closer
// half of all neighbours is merged, so that little of the log has to be read again.
func (r *Repairer) makeRoom() {
	if i := slices.IndexFunc(r.wanted, func(w wantedRange) bool { return w.hopeless }); i >= 0 {
		r.wanted = slices.Delete(r.wanted, i, i+1)
		return
	}
	slices.SortFunc(r.wanted, func(a, b wantedRange) int { return byStart(a.Range, b.Range) })
	gaps := make([]int64, len(r.wanted)-1)
	for i := range gaps {
		gaps[i] = r.wanted[i+1].From - r.wanted[i].To
	}
	widest, list := slices.Sorted(slices.Values(gaps))[len(gaps)/2], r.wanted[:1]
	for i, w := range r.wanted[1:] {
		if last := &list[len(list)-1]; gaps[i] > widest {
			list = append(list, w)
		} else {
			*last = wantedRange{Range: base.Range{From: last.From, To: max(last.To, w.To)}, unexamined: true,
				until: max(last.until, w.until), passed: max(last.passed, w.passed)}
		}
	}
	r.wanted = list
	r.merges++
}

// examineAll takes a step in each unexamined range, while there is room for what it may find.
// It returns whether there was any.
func (r *Repairer) examineAll() (found bool) {
	r.mu.Lock()
	wanted, merges := slices.Clone(r.wanted), r.merges
	r.mu.Unlock()
	for _, w := range wanted {
		if found = found || w.unexamined; !w.unexamined || r.pending() > maxWanted-4*examineStep {
			continue
		}
		if err := r.examine(w, merges); err != nil {
			r.o.Log.Debug("a part of the commit log could not be examined", "phyOffset", w.From, "err", err)
			r.mu.Lock()
			r.failure = err
			r.mu.Unlock()
		}
	}
	return found
}

func (r *Repairer) pending() (n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range r.wanted {
		if !w.hopeless {
			n++
		}
	}
	return n
}

// examine replaces the front of a range by what is lost there.
func (r *Repairer) examine(w wantedRange, merges int) error {
	size := r.cl.Files.FileSize
	front := base.Range{From: w.From, To: min(w.To, w.From-w.From%size+examineStep*size)}
	a, err := r.giveEntries(front, examineStep)
	if front.To = min(front.To, a.end); err != nil || front.Len() == 0 {
		return err
	}
	found := w.outside(front)
	for _, l := range a.lost {
		found = append(found, r.tombstoneAt(l.Range, notPassed))
	}
	for _, d := range a.damage {
		found = append(found, wantedRange{Range: d.Range})
	}
	for p := front.From; p < front.To; p += size - p%size {
		if _, walked := slices.BinarySearch(a.files, p-p%size); !walked {
			found = append(found, wantedRange{Range: base.Range{From: p, To: p + size}})
		}
	}
	defer r.settle()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.wake()
	i := slices.IndexFunc(r.wanted, w.standsFor)
	if i < 0 || r.merges != merges { // it was cut, or may stand for more by now
		return nil
	}
	w = r.wanted[i]
	r.wanted = slices.Delete(r.wanted, i, i+1)
	for _, part := range found {
		part.until, part.passed = w.until, w.passed
		r.wantLocked(part)
	}
	return nil
}
