package archive

// Policy returns what the archive keeps of a topic.
func (a *Archive) Policy(topic string) Policy { return a.o.Policy(topic) }

// AddTopicBytes adds the size of each topic's segments to sums.
func (a *Archive) AddTopicBytes(sums map[string]int64) {
	for _, k := range a.catalog.keys() {
		a.catalog.mu.Lock()
		if l := a.catalog.queues[k]; l != nil {
			for _, s := range l.all {
				sums[k.Topic] += s.stored
			}
		}
		a.catalog.mu.Unlock()
	}
}
