package replicas

import (
	"skylark/internal/shared/ballot"
)

// ReportContact sets what the heartbeats say about the links between the master of an epoch and its slaves. Epoch 0 says
// nothing. The controllers hear at once when lost changes.
func (s *Service) ReportContact(epoch int32, lost bool) {
	s.mu.Lock()
	changed := s.contact.Lost != lost
	s.contact = ballot.Contact{Epoch: epoch, Lost: lost}
	s.mu.Unlock()
	if changed {
		s.BeatNow()
	}
}
