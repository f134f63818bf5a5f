package store

import "skylark/store/internal/base"

// CanLead reports whether the store would accept messages as a master: its disk is neither full nor failing.
func (s *MessageStore) CanLead() bool { return s.flags.Refusal(base.FlagsThatStopCopies) == nil }
