package consume

import (
	"skylark/codec"
	"skylark/store"
)

// toMaster reports whether the consumer has caught up and should return to the master. Java also redirects while the
// master is down, which makes consumers spin.
func (q *Pull) toMaster() bool {
	return !q.res.SuggestSlave && q.svc.o.Cluster.Linked()
}

// onSlave adjusts the response code on a slave. A consumer that finds nothing returns to the master. An offset outside
// the queue is not corrected, because the slave may only be behind, or begin later than the master.
func (q *Pull) onSlave(code int) int {
	if q.cfg.Store.OffsetCheckInSlave && !q.Mirror { // it would take the missing messages for expired
		return code
	}
	switch q.res.Status {
	case store.GetOffsetTooSmall, store.GetOffsetOverflowBadly, store.GetNoMatchedLogicQueue, store.GetNoMessageInQueue:
		q.res.NextOffset = q.Header.QueueOffset
		if code == codec.RespPullOffsetMoved {
			return codec.RespPullRetryImmediately
		}
	}
	if q.toMaster() && code != codec.RespSuccess {
		return codec.RespPullRetryImmediately
	}
	return code
}

// adoptQueue is called for a pull on a slave whose table lacks the queue. It returns false if it would have to wait.
func (q *Pull) adoptQueue() bool {
	name := string(q.Header.Topic)
	if q.svc.o.Store.MaxOffset(name, q.Header.QueueID) == 0 {
		return true
	}
	if !q.MayWait {
		return false
	}
	q.svc.o.Cluster.AdoptTopic(name)
	return true
}
