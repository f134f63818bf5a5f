package receive

import (
	"context"
	"errors"
	"slices"
	"time"

	"skylark/broker/conn"
	"skylark/broker/internal/tasks"
	"skylark/codec"
	"skylark/internal/chans"
)

const (
	// moveRetriesInterval is how often the retries of groups that have changed their kind of consumer are looked for.
	moveRetriesInterval = 10 * time.Second
	// maxMoves bounds the reads for one group and topic in one round.
	maxMoves = 1024
	// absentRounds is how many rounds a push consumer has to show up, as after a restart. Its heartbeats are 30 s apart.
	absentRounds = 6
	// broadcastRounds is how many rounds any clustering consumer has. It is longer, since dead letters need an operator.
	broadcastRounds = 60
)

// succession counts the rounds for which a group has had no push consumer of its retries, and one kind of other consumers.
type succession struct {
	broadcast bool
	rounds    int
}

// moveRetries gives push consumers the retries that their group has left when it stopped popping, and the other way round.
// Lite pull consumers get theirs from the retry topics of POP.
//
// A broadcasting consumer reads no retry topic. A retry could be slipped into its pull of the topic, but it commits nothing
// and drops what it fails, so nothing would prove that the retry was handled. Those retries become dead letters.
func (svc *Service) moveRetries() {
	before := svc.successions
	svc.successions = map[string]succession{}
	if svc.o.Self.IsSlave() {
		return
	}
	lasts := func(group string, now succession, rounds int) bool {
		if was := before[group]; was.broadcast == now.broadcast {
			now.rounds = was.rounds
		}
		now.rounds++
		svc.successions[group] = now
		return now.rounds > rounds
	}
	for _, g := range svc.o.Groups.All() {
		retry, members := codec.RetryTopic(g.Name), svc.o.Consumers.Get(g.Name)
		hasRetryTopic := svc.readableQueues(retry) > 0
		switch {
		case hasRetryTopic && members != nil && members.Subscriptions()[retry] != nil:
			for topic := range members.Subscriptions() {
				if topic != retry && !svc.engine.PoppedLately(topic, g.Name) {
					svc.repeatMove(svc.engine.MoveRetries, topic, g.Name)
				}
			}
		case svc.onlyBroadcasts(members):
			if lasts(g.Name, succession{broadcast: true}, broadcastRounds) {
				for _, topic := range append(slices.DeleteFunc(svc.o.Offsets.TopicsOf(g.Name), codec.IsRetryTopic), retry) {
					svc.repeatMove(svc.engine.GiveUpRetries, topic, g.Name)
				}
			}
		case hasRetryTopic:
			read := svc.o.Consumers.PoppedTopics(g.Name) // lite pulls and those of the retry topic count too
			if len(read) > 0 && !slices.Contains(read, retry) && lasts(g.Name, succession{}, absentRounds) {
				svc.repeatMove(svc.engine.MoveRetries, retry, g.Name)
			}
		}
	}
}

// onlyBroadcasts also looks for clustering consumers whose heartbeats stay at a proxy. members may be nil.
func (svc *Service) onlyBroadcasts(members *conn.Consumers) bool {
	return members != nil && members.AllBroadcast() &&
		!slices.ContainsFunc(svc.o.Consumers.PoppedTopics(members.Group), func(topic string) bool {
			return topic == codec.RetryTopic(members.Group) || svc.engine.PoppedLately(topic, members.Group)
		})
}

// repeatMove calls move while it reports more, up to maxMoves times.
func (svc *Service) repeatMove(move func(topic, group string) (more bool, err error), topic, group string) {
	for i, more := 0, true; more && i < maxMoves; i++ {
		var err error
		svc.moving <- struct{}{}
		if more = !svc.o.Moved() && !chans.Closed(svc.o.Tasks.Stopping()); more {
			more, err = move(topic, group)
		}
		if <-svc.moving; err != nil {
			svc.o.Log.Warn("retries not moved to the present consumers", "topic", topic, "group", group, "error", err)
			return
		}
	}
}

// AwaitMove waits for the retries that are being moved, so that the next master does not copy them again. No more begin to
// move while Options.Moved is true.
func (svc *Service) AwaitMove(ctx context.Context) {
	select {
	case svc.moving <- struct{}{}:
		<-svc.moving
	case <-ctx.Done():
	}
}

// confirmCopies is pop.Options.Confirm.
func (svc *Service) confirmCopies(end codec.PhyOffset) error {
	err, limit := svc.o.Durable.Wait(end), tasks.Millis(svc.o.Config.Store().SyncFlushTimeout)
	if err == nil && !tasks.AwaitDispatch(context.Background(), svc.o.Clock, limit, svc.o.Store, end) {
		return errors.New("the log has not reached the queues in time")
	}
	return err
}
