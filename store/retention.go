package store

// SetRetention makes waiting messages hold their log files. Before a file is deleted, waiting is asked how many messages
// still need the log before end, the end of that file; unless all is set, it may stop counting at 1. The file stays if there
// are any or if waiting fails. Only a full disk deletes it regardless, which WaitingMessagesLost counts.
func (s *MessageStore) SetRetention(waiting func(end PhyOffset, all bool) (int, error)) {
	s.clean.SetWaiting(waiting)
}

// WaitingMessagesLost counts the waiting messages whose log files a full disk has forced out since the start.
func (s *MessageStore) WaitingMessagesLost() int64 { return s.clean.WaitingLost() }

// DeleteExpiredFiles deletes log files older than FileReservedTime in the next rounds of the clean-up, whatever the hour
// (request 329). The first round begins at once, in the background.
func (s *MessageStore) DeleteExpiredFiles() { s.clean.DeleteNow() }

func (s *MessageStore) commitAndFlush() error {
	if s.cl.Pool != nil {
		s.cl.CommitNow()
	}
	return s.Flush()
}

// expireEntries deletes the files of index and queues that point before the log, and moves the queues' least offsets.
func (s *MessageStore) expireEntries(stop <-chan struct{}) {
	deleted, err := s.index.DeleteExpired(int64(s.cl.MinOffset()))
	if err != nil {
		s.log.Error("index files not deleted", "err", err)
	}
	for _, name := range deleted {
		s.o.FileDeleted(name)
	}
	s.queues.Expire(stop)
	s.flushQueues.wrote()
	for _, a := range s.archives.all {
		a.Wake()
	}
}
