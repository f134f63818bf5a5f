//go:build unix && (!linux || poll_opt)

package gnet

// setReadInterest does nothing with these pollers. A frame without a reservation is read on, and counts as buffered.
func (c *conn) setReadInterest(bool) error { return nil }
