package manage

import "skylark/internal/tablelog"

// TopicChanges returns the next page of topics that changed after a mark.
func (svc *Service) TopicChanges(mark string) tablelog.Page[tablelog.Topic] {
	return svc.o.Topics.Changes(mark)
}

// GroupChanges returns the next page of groups that changed after a mark.
func (svc *Service) GroupChanges(mark string) tablelog.Page[tablelog.Group] {
	return svc.o.Groups.Changes(mark)
}

// OffsetChanges returns the next page of offsets that changed after a mark.
func (svc *Service) OffsetChanges(mark string) tablelog.Page[tablelog.Offsets] {
	return svc.o.Offsets.Changes(mark)
}
