package controller

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"time"
)

// A leader can keep its majority of controllers and yet be cut off from brokers. While a broker group is stuck, it therefore
// asks the other controllers how many brokers they hear, and passes the leadership to one that hears more. Dead brokers are
// heard by nobody, so they move nothing.

const (
	surveyInterval = time.Second
	// betterAnswers in a row are needed, because controllers do not notice a broker's death at the same moment.
	betterAnswers = 2
)

// leaderSurvey belongs to the loop.
type leaderSurvey struct {
	next   time.Time
	better map[string]int // by controller: its answers in a row with more brokers
}

// seekBetterLeader is called at each tick of a leader.
func (e *elections) seekBetterLeader(now time.Time) {
	if now.Before(e.survey.next) || !e.c.probing.Load() {
		return
	}
	e.survey.next = now.Add(surveyInterval)
	stuck := slices.ContainsFunc(e.l.node.State().Names(), e.isStuck)
	if !stuck || e.survey.better == nil {
		e.survey.better = map[string]int{}
	}
	for _, m := range e.l.node.Members() {
		if stuck && m.Active && !m.Learner && m.Name != e.c.members.self.id {
			e.c.probes.Go(func() { e.askHearing(member{m.Name, m.Addr}) })
		}
	}
}

// isStuck reports whether a group has no master, too few members of its set are heard for a majority, or a replica has
// lost contact with another.
func (e *elections) isStuck(name string) bool {
	g := e.l.node.State().Group(name)
	r := e.c.roll(g)
	members := filter(r.beats, func(b beat) bool { return g.InSync(b.live.ID) })
	return g.Master == 0 || len(members)+len(r.unknown) <= r.expected(g)/2 || r.anyLost()
}

func (e *elections) askHearing(m member) {
	ctx, cancel := context.WithTimeout(e.c.ctx, surveyInterval)
	defer cancel()
	info, _ := e.c.client.RuntimeInfo(ctx, m.addr) // without an answer it hears nobody
	theirs, _ := strconv.Atoi(info["brokersHeard"])
	e.l.post(func() {
		own := e.c.beats.heard(e.c.o.Clock.Now())
		if e.survey.better[m.id]++; theirs <= own {
			delete(e.survey.better, m.id)
		} else if e.survey.better[m.id] >= betterAnswers {
			e.c.o.Log.Warn("another controller hears more brokers, and gets the leadership", "to", m.id, "there", theirs, "here", own)
			clear(e.survey.better)
			e.l.node.ResignTo(m.id)
		}
	})
}

// noteSeeker counts a broker that asks for the leader. One that cannot register with it sends no heartbeats.
func (h *heartbeats) noteSeeker(now time.Time, conn uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.dropSeekers(now); len(h.byConn[conn]) == 0 && len(h.seekers) < maxBeats {
		h.seekers[conn] = now
	}
}

func (h *heartbeats) dropSeekers(now time.Time) {
	maps.DeleteFunc(h.seekers, func(conn uint64, at time.Time) bool {
		return now.Sub(at) > surveyInterval || len(h.byConn[conn]) > 0
	})
}

// heard counts the brokers that are alive or seek the leader.
func (h *heartbeats) heard(now time.Time) int {
	alive := h.alive(now)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.dropSeekers(now)
	return alive + len(h.seekers)
}
