//go:build unix && (!linux || poll_opt)

package gnet

import gn "github.com/panjf2000/gnet/v2"

// poller does nothing here. Reading goes on, and the budget closes connections instead.
type poller struct{}

func (*poller) find(gn.EventLoop)               {}
func (*poller) setReadInterest(int, bool) error { return nil }
func (*poller) endTurn()                        {}
