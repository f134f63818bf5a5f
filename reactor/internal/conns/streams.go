package conns

import "sync"

// Streams counts the sockets of others that an engine's loops read, and ends that before the loops stop.
type Streams struct {
	mu       sync.Mutex
	stopping chan struct{} // nil unless the loops run
	running  sync.WaitGroup
}

// Open is called when the loops run.
func (s *Streams) Open() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopping = make(chan struct{})
}

// Serve calls read if the loops run, and keeps them running meanwhile. read has to return once stopping is closed.
func (s *Streams) Serve(read func(stopping <-chan struct{}) error) error {
	s.mu.Lock()
	stopping := s.stopping
	if stopping == nil {
		s.mu.Unlock()
		return nil
	}
	s.running.Add(1)
	s.mu.Unlock()
	defer s.running.Done()
	return read(stopping)
}

// Close returns when no stream is left.
func (s *Streams) Close() {
	s.mu.Lock()
	close(s.stopping)
	s.stopping = nil
	s.mu.Unlock()
	s.running.Wait()
}
