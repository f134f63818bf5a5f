package controller

import "fmt"

// Ready returns why a started controller takes no part in decisions, or nil.
func (c *Controller) Ready() error {
	if err := c.Err(); err != nil {
		return fmt.Errorf("the controller has failed: %w", err)
	}
	if c.loop.role.Load().LeaderID == 0 {
		return fmt.Errorf("the controllers have no leader; a majority of %s must be reachable", c.peerList())
	}
	return nil
}
