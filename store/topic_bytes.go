package store

import "time"

// TopicBytes passes to f the bytes that each topic has in the log and in the archives. f must not keep or change the maps.
// The log is counted in the background, from the first call on. TopicBytes waits for that at most for waitLimit, and returns
// how many bytes of the log are not counted yet.
func (s *MessageStore) TopicBytes(waitLimit time.Duration, f func(log, archived map[string]int64)) (uncounted int64) {
	archived := map[string]int64{}
	for _, a := range s.archives.all {
		a.AddTopicBytes(archived)
	}
	return s.usage.Read(waitLimit, func(log map[string]int64) { f(log, archived) })
}
