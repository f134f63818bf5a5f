package cluster

// LacksTables reports whether this is a slave that has not got the tables of its replica group, as after the loss of
// its disk. A slave of a master without state records copies the tables before the log, so it has them if it has a
// log.
func (node *Node) LacksTables() bool {
	state := node.o.State
	return node.o.Self.IsSlave() && (state.Logging() || node.o.Store.MaxPhyOffset() == 0) && !state.Polling() &&
		!state.Status().Complete
}
