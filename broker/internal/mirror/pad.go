package mirror

import "skylark/codec"

// padBytes is the most that one record of padding holds.
const padBytes = 256 << 10

// leaveFirstFile fills the first file of the log with records that are in no queue. It comes before the first message of a
// queue that begins above 0, so that the store can go back to Java.
//
// Such a queue begins with blank entries, which point to the log offset 0. While the log begins there, Java takes them for
// messages (ConsumeQueue.correctMinOffset). It fails to read one, concludes that the first file is being deleted, and passes
// over the entries that point into it (DefaultMessageStore.getMessage). Its recovery accepts no other form of blank.
//
// One blank record to the end of the file would do too, but local sends would wait until the replicas have all of it.
func (r *runner) leaveFirstFile() error {
	st := r.svc.o.Store
	r.log.Info("a queue begins above 0; filling the first log file, in which Java would skip its messages")
	padding := make([]byte, min(padBytes, st.LogFileBytes()/4, int64(r.svc.o.Config.Store().MaxMessageSize)/2))
	for r.inFirstFile() && r.ctx.Err() == nil {
		if err := r.pace(0); err != nil {
			return err
		}
		if err := putError(st.Append(&codec.Message{Topic: codec.MirrorTopic, SysFlag: codec.SysFlagTransactionRollback,
			StoreHost: r.svc.o.Self.StoreHost(), Body: padding})); err != nil {
			return err
		}
	}
	return r.ctx.Err()
}

func (r *runner) inFirstFile() bool {
	return int64(r.svc.o.Store.MaxPhyOffset()) < r.svc.o.Store.LogFileBytes()
}

// padFor prepares the log for a message at an offset of a queue here.
func (r *runner) padFor(k queueKey, at codec.QueueOffset) error {
	st := r.svc.o.Store
	if at > 0 && r.inFirstFile() && max(st.MinOffset(k.topic, k.id), 0) >= st.NextOffset(k.topic, k.id) {
		return r.leaveFirstFile()
	}
	return nil
}

// padForStarts is padFor for all queues, since one that gets no copy takes sends after its promotion.
func (r *runner) padForStarts() error {
	for name, t := range r.record().topics {
		for id, q := range t.Queues {
			if err := r.padFor(queueKey{name, int32(id)}, q.Start); err != nil {
				return err
			}
		}
	}
	return nil
}
