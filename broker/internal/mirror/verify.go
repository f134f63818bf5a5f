package mirror

import (
	"maps"
	"slices"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/internal/wording"
)

// A topic can be deleted and filled again between two pulls, and nothing in a response shows that. So a batch counts only
// if the source is seen to have the last copy at a time when the batch was in its log. Without a last copy to compare, the
// source's list of deletions decides.

var errRecreated = conflictf("the source has deleted the topic and created it again")

// verify checks the last copy on each new connection, and after each failure.
func (w *worker) verify(l *link) error {
	conn, err := w.src.client.Conn(w.ctx, w.src.addr())
	if err != nil || conn == l.verified && !l.doubted.Load() {
		return err
	}
	if _, err := w.checkLast(conn, l); l.outdated.Load() && !isConflict(err) {
		return errRecreated
	} else if err != nil {
		return err
	}
	l.verified, l.proven = conn, -1
	l.doubted.Store(false)
	return nil
}

// prove checks the last copy after a batch has come. With a backlog it reads the queue's last message first, so that one
// check covers all batches up to there.
func (w *worker) prove(l *link, res *client.PullResult) error {
	first, err := codec.ParseRecord(res.Body, false)
	if err != nil || first.PhyOffset <= l.proven || l.status().next == 0 { // decode reports damage
		return nil
	}
	if res.MaxOffset > res.NextBeginOffset {
		tail, err := w.src.pullOn(w.ctx, l.verified, l.from, res.MaxOffset-1, 1)
		if err != nil {
			return err
		}
		defer bodies.Put(tail.Body)
		if last, err := codec.ParseRecord(tail.Body, false); err == nil {
			l.proven = last.PhyOffset // verify takes it back after an error
		}
	}
	if compared, err := w.checkLast(l.verified, l); compared || err != nil {
		return err
	}
	return w.checkDeletions(l, max(first.PhyOffset, l.proven))
}

// deletions are the fields Deleted and Shown of a list that has come on a connection.
type deletions struct {
	conn    *client.Conn
	deleted map[string]codec.PhyOffset
	shown   codec.PhyOffset
}

// checkDeletions fails if a Skylark source has deleted the link's topic since it was taken in. It uses a list that was made
// when the record at an offset was in the source's log. The queues share it, because it is large.
func (r *runner) checkDeletions(l *link, at codec.PhyOffset) error {
	known, d := r.record().topics[l.from.topic].Deleted, r.deletions.Load()
	if known == nil {
		return nil
	}
	if d == nil || d.conn != l.verified || d.shown <= at {
		var list insight.MirrorList
		if err := r.src.listMirrors(r.ctx, &list); err != nil {
			return err
		}
		d = &deletions{l.verified, list.Deleted, list.Shown}
		r.deletions.Store(d)
	}
	if d.deleted[l.from.topic] > *known {
		return errRecreated
	}
	return nil
}

// checkLast fails unless the source has the last message that was copied, or has let it expire.
func (r *runner) checkLast(conn *client.Conn, l *link) (compared bool, _ error) {
	s := l.status()
	if s.last == 0 {
		return false, nil
	}
	res, err := r.src.pullOn(r.ctx, conn, l.from, s.next-1, 1)
	if err != nil {
		return false, err
	}
	defer bodies.Put(res.Body)
	theirs, has := identityIn(res, s.next-1)
	switch {
	case has && theirs != s.last:
		return false, conflictf("the source has replaced messages that were copied: it has another one at offset %d",
			s.next-1)
	case !has && res.MaxOffset < s.next:
		return false, lostError(res.MaxOffset, s.next)
	case !has && res.MinOffset < s.next && res.NextBeginOffset < s.next:
		return false, wording.Errorf("the source does not serve offset %d now", s.next-1)
	}
	return has, nil
}

// noteDeletions stops the queues that were begun before a Skylark source deleted their topic. checkLast cannot see that if
// the last copy has expired here, or the new topic lacks the queue.
func (r *runner) noteDeletions(s *survey) error {
	rec, harmless := r.record(), map[string]bool{}
	for k, l := range r.links {
		known, listed := rec.topics[k.topic].Deleted, s.catalog.mirrors.Deleted
		if listed == nil || known != nil && listed[k.topic] <= *known {
			l.wasEmpty = l.status().next == 0
		} else if known != nil && !l.wasEmpty {
			harmless[k.topic] = false
			l.outdated.Store(true)
			l.doubted.Store(true)
		} else if _, seen := harmless[k.topic]; !seen {
			harmless[k.topic] = true
		}
	}
	maps.DeleteFunc(harmless, func(_ string, ok bool) bool { return !ok })
	return r.editTopics(slices.Collect(maps.Keys(harmless)), func(name string, t *topicState) {
		t.Deleted = s.catalog.deletion(name)
	})
}

// readEnds adds the ends of the source's queues to a survey. If its topics have changed, it checks the last copies too,
// since a queue that was filled again to the same length brings no batch.
func (r *runner) readEnds(s *survey) error {
	for k, l := range r.links {
		owner := s.catalog.groups[r.src.pullGroup(k.topic)]
		if codec.IsRetryTopic(k.topic) && r.retriesUnreadable() && owner != nil && !owner.ConsumeEnable {
			l.update(func(s *linkStatus) { s.removed, s.problem = true, nil })
		} else if s.catalog.topics[k.topic] != nil {
			s.ends = append(s.ends, linkEnd{link: l})
		}
	}
	conn, err := r.src.client.Conn(r.ctx, r.src.addr())
	if err != nil {
		return err
	}
	changed := s.catalog.version != r.topicVersion || r.src.asConsumer() && s.began.Equal(r.retriedAt)
	if err := each(r.ctx, s.ends, func(i int, e linkEnd) error {
		copied, readable := e.status().next, e.from.id < s.catalog.topics[e.from.topic].ReadQueueNums
		end, err := r.src.end(r.ctx, e.from)
		if err != nil {
			return wording.Errorf("%v: %w", e.from, err)
		}
		if changed && readable {
			if _, err := r.checkLast(conn, e.link); isConflict(err) {
				e.doubted.Store(true)
			}
		}
		removed := !readable && !e.outdated.Load() && (end == copied || end == 0)
		s.ends[i].end, s.ends[i].shrunk = end, !removed && (end < copied || e.doubted.Load())
		e.update(func(s *linkStatus) {
			if s.removed = removed && !isConflict(s.problem); s.removed {
				s.problem = nil
			}
		})
		e.heardEnd(end, r.svc.o.Clock.Millis())
		return nil
	}); err != nil {
		return err
	}
	if conn != r.surveyedOn {
		r.endPauses()
	}
	r.topicVersion, r.surveyedOn = s.catalog.version, conn
	return nil
}
