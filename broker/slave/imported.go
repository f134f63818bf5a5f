package slave

import (
	"context"
	"errors"

	"skylark/broker/topic"
	"skylark/client"
	"skylark/codec"
	"skylark/internal/shared/tablesync"
)

// OfferImported is offerImported for a slave that copies no tables.
func (s *SlaveSynchronize) OfferImported(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return s.offerImported(ctx)
}

// offerImported gives the master the topics and groups that only DLedger's last leader has, before the master's tables
// replace them. Where both have an entry, the master's stays: it may have been changed since the import. An elected master's
// tables have a state version and DLedger's have none, so this happens once.
func (s *SlaveSynchronize) offerImported(ctx context.Context) error {
	if !s.o.LastLeader || s.o.Topics.DataVersion().StateVersion > 0 {
		return nil
	}
	return errors.Join(s.offerTopics(ctx), s.offerGroups(ctx))
}

func (s *SlaveSynchronize) offerTopics(ctx context.Context) error {
	answer, paged, err := tablesync.Fetch(ctx, s.o.Client, s.o.Master(), codec.ReqGetAllTopicConfig, &s.topicMirror,
		FieldDeletions, "true") // not as a follower, whom the master would wait for at each change
	if err != nil || !paged {
		return err
	}
	deletions, err := deletionsOf(answer)
	for name, own := range s.o.Topics.Wrapper().TopicConfigTable {
		_, deleted := deletions[name]
		switch theirs := s.topicMirror.Table().Set[name]; {
		case err != nil || deleted || s.o.Topics.IsSystem(name):
		case theirs == nil:
			err = s.offered("topic", name, s.o.Client.CreateTopic(ctx, s.o.Master(), own))
		case !topic.Equal(own, theirs):
			s.o.Log.Warn("the master's settings of a topic replace the imported ones", "topic", name, "imported", *own)
		}
	}
	return err
}

func (s *SlaveSynchronize) offerGroups(ctx context.Context) error {
	_, paged, err := tablesync.Fetch(ctx, s.o.Client, s.o.Master(), codec.ReqGetAllSubscriptionGroupConfig, &s.groupMirror)
	for _, g := range s.o.Groups.All() {
		if err == nil && paged && s.groupMirror.Table().Set[g.Name].Config == nil {
			err = s.offered("group", g.Name, s.o.Client.CreateGroup(ctx, s.o.Master(), &g.Config))
		}
	}
	return err
}

// offered logs the outcome. A refusal is final, since it must not keep this replica from following.
func (s *SlaveSynchronize) offered(kind, name string, err error) error {
	var refused *client.ResponseError
	if errors.As(err, &refused) && refused.Code != codec.RespSystemBusy {
		s.o.Log.Error("the master refuses an imported "+kind+"; create it again", kind, name, "err", err)
		return nil
	}
	if err == nil {
		s.o.Log.Info("imported "+kind+" given to the master", kind, name)
	}
	return err
}

// OfferIfOlder gives the master the topics and groups that it lacks, if its topics are older than these: it has lost them.
func (s *SlaveSynchronize) OfferIfOlder(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, _, err := tablesync.Fetch(ctx, s.o.Client, s.o.Master(), codec.ReqGetAllTopicConfig, &s.topicMirror)
	if err != nil || s.topicMirror.Table().DataVersion.Compare(s.o.Topics.DataVersion()) >= 0 {
		return err
	}
	return errors.Join(s.offerTopics(ctx), s.offerGroups(ctx))
}
