package ops

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// listReaders adds the consumers that a replica group has on record for a topic, or with "" for all. The slaves are asked
// too, because they serve pulls while there is no master. It returns their joint answer.
func (all broadcastGroups) listReaders(ctx context.Context, l *look, topic string, user *Session) (insight.Readers, error) {
	req := Request(codec.ReqListReaders, &insight.ReadersHeader{Topic: topic, Owed: true})
	guess := sync.OnceValues(func() (insight.Readers, error) { return l.guessReaders(ctx, topic) })
	own, err := decodeInsight[insight.Readers](l.Call(ctx, l.master, req))
	if insight.IsUnsupported(err) {
		own, err = guess()
	}
	if err != nil {
		return own, err
	}
	for _, b := range l.slaves {
		theirs, err := decodeInsight[insight.Readers](l.Call(ctx, b, req))
		if insight.IsUnsupported(err) {
			theirs, err = guess()
		}
		if err != nil {
			return own, err
		}
		own.List, own.Gap = append(own.List, theirs.List...), own.Gap || theirs.Gap
		own.Doubtful, own.Incomplete = append(own.Doubtful, theirs.Doubtful...), own.Incomplete || theirs.Incomplete
	}
	if own.Incomplete {
		user.warnf("%s has not always recorded its readers; check that all consumers that broadcast or keep their own "+
			"offsets are running", l.master.Name)
	}
	if own.LacksSlave {
		user.warnf("a replica of %s is not connected, and may have served consumers that the others do not know", l.master.Name)
	}
	for _, g := range all {
		clear(g.recorded) // a heartbeat may have named a reader since
	}
	for _, r := range own.List {
		all.get(r.Group).noteReader(r)
	}
	return own, nil
}

// noteReader takes a consumer to have read nothing, until it tells its offsets or pulls.
func (g *broadcastGroup) noteReader(r insight.Reader) {
	g.recorded[r.Topic] = g.recorded[r.Topic] || r.Client == ""
	if m := g.members[r.Client]; r.Client != "" && !m.told && !slices.Contains(m.whole, r.Topic) {
		m.whole = append(slices.Clip(m.whole), r.Topic)
		g.members[r.Client] = m
	}
}

// hasUnnamed reports whether a client without an id has read a topic beside known broadcasters. The last pulls may be
// theirs, so it counts as an absent member.
func (g *broadcastGroup) hasUnnamed(topic string) bool {
	return g.recorded[topic] && len(g.members) > 0 && !g.clusters
}

// absences describes the members of a group that were offline at the last look, and may be behind.
type absences struct {
	// awaited has the clientName of those that are not given up.
	awaited []string
	// givenUp has, by client id, since when the others have been missed.
	givenUp map[string]time.Time
	// mayReturn says that a wildcard covers a client that may only be reconnecting, as after a restart or failover.
	mayReturn bool
}

// reconnecting is what a drain waits for while a running consumer may not have sent its next heartbeat.
const reconnecting = "broadcasting consumers get time to reconnect"

// lagOfAbsent returns that of the slowest member that is offline and not given up. It updates g.absences.
func (g *broadcastGroup) lagOfAbsent(ctx context.Context, s *Session, b Broker, online *body.ConsumerConnection,
	drained drainedQueues, abandon abandoned,
) (most int64, _ error) {
	if g.clusters = len(online.ConnectionSet) > 0 && !broadcasts(online); !broadcasts(online) {
		g.topics = nil
	}
	absent, missed := maps.Clone(g.members), g.givenUp
	for _, c := range online.ConnectionSet {
		delete(absent, c.ClientID)
	}
	for topic := range g.recorded {
		if g.hasUnnamed(topic) {
			absent[insight.OtherClients] = broadcaster{whole: union(absent[insight.OtherClients].whole, []string{topic})}
		}
	}
	if g.absences = (absences{givenUp: map[string]time.Time{}}); len(absent) == 0 {
		return 0, nil
	}
	var topics, names []string
	for _, m := range absent {
		topics = union(topics, m.topics())
	}
	queues, err := drained(ctx, topics)
	for _, id := range sortedKeys(absent) {
		if lag, name := absent[id].lag(b, queues), clientName(g.name, id); lag > 0 && abandon.has(name) {
			g.givenUp[id], names = cmp.Or(missed[id], time.Now()), append(names, name)
			g.mayReturn = g.mayReturn || !slices.Contains(abandon, name) && time.Since(g.givenUp[id]) < routeTime
		} else if lag > 0 {
			most, g.awaited = max(most, lag), append(g.awaited, name)
		}
	}
	if len(names) > 0 {
		s.warnf("the offline clients %s are given up, and may miss messages", someOf(names))
	}
	return most, err
}

// abandoned are the patterns of --abandon.
type abandoned []string

func (a abandoned) has(name string) bool { return len(a) > 0 && name != "" && insight.Matches(a, name) }

// clientEscapes replaces what has a meaning in a list of patterns.
var clientEscapes = strings.NewReplacer("%", "%25", "/", "%2F", ",", "%2C", "*", "%2A", "?", "%3F", "[", "%5B", `\`, "%5C")

// clientName is what --abandon calls an offline client. A star matches no slash, so no pattern for topics fits it by chance.
func clientName(group, clientID string) string { return group + "/" + clientEscapes.Replace(clientID) }

// awaitingClients adds to a text what to do about offline clients.
func awaitingClients(text *phrase, names []string) *phrase {
	if len(names) == 0 {
		return text
	}
	return phrasef("%s; %s must return with the same client id, or be given up with --abandon GROUP/CLIENT",
		text, someOf(names))
}
