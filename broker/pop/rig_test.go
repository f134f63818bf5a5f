package pop

import (
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker/offset"
	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/vfs"
	"skylark/store"
	"skylark/store/storetest"
)

// rig is a service on a real store, in virtual time. Nothing leaves its timer by itself. Group g reads queue 0 of topic T,
// whose messages have their offsets as bodies.
type rig struct {
	*Service
	t     *testing.T
	log   *store.MessageStore
	disk  *vfs.MemFS // of the log
	slave atomic.Bool
}

func runRig(t *testing.T, messages int, f func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) {
		o := storetest.TinyOptions("/s")
		o.FS, o.Clock, o.MessageIndexEnable = vfs.NewMem(), clock.System, false
		o.MappedFileSizeCommitLog, o.MappedFileSizeConsumeQueue = 256<<10, 20_000
		o.FlushIntervalCommitLog, o.FlushIntervalConsumeQueue = time.Second, time.Second
		log, err := store.Open(o)
		require.NoError(t, err)
		require.NoError(t, log.Start())
		r := &rig{t: t, log: log, disk: o.FS.(*vfs.MemFS)}
		r.Service = emptyService(t, r.slave.Load)
		defer func() { r.Close(); require.NoError(t, log.Close()) }()
		r.o.Store, r.o.Crashed = log, true
		r.o.Forward = func(m *codec.Message, _ string, _ codec.PhyOffset) (store.PutResult, bool) {
			return log.Append(m), true
		}
		r.o.Timed = func(m *codec.Message) (store.PutStatus, error) {
			if due, _ := m.Property(codec.PropTimerDeliverMs); len(due) > 10 && string(due) > fmt.Sprint(time.Now().UnixMilli()) {
				m.Properties = codec.AppendProperty(m.Properties, codec.PropRealTopic, m.Topic)
				m.Properties = codec.AppendProperty(m.Properties, codec.PropRealQueueID, fmt.Sprint(m.QueueID))
				m.Topic, m.QueueID = codec.TimerTopic, 0
			}
			return store.PutOK, nil
		}
		for i := range messages {
			r.put(storetest.Message("T", 0, strconv.Itoa(i), "", ""), nil)
		}
		f(t, r)
	})
}

func (r *rig) put(m *codec.Message, err error) {
	require.NoError(r.t, err)
	require.Equal(r.t, store.PutOK, r.log.Append(m).Status)
	synctest.Wait()
}

// kill replaces the service by one that has only the log and the files.
func (r *rig) kill() {
	synctest.Wait()
	r.revive.close()
	r.order.close()
	o := r.o
	o.Offsets = offset.New(offset.Options{FS: o.FS, ConfigDir: "/config", Clock: o.Clock, Log: o.Log})
	require.NoError(r.t, o.Offsets.Load())
	r.Service = New(o)
	require.NoError(r.t, r.Load())
}

// take pops from T or its retries, for a minute.
func (r *rig) take(n int, ordered bool) (receipts []*Receipt) {
	synctest.Wait()
	resp, err := r.Pop(&Request{Topic: "T", Group: "g", MaxMsgs: n, Invisible: 60_000, Order: ordered})
	require.NoError(r.t, err)
	for _, h := range resp.held {
		for _, at := range h.offsets {
			receipts = append(receipts, &Receipt{StartOffset: h.start, PopTime: resp.PopTime, Invisible: 60_000,
				ReviveQID: resp.ReviveQID, Offset: at})
		}
	}
	return receipts
}

func (r *rig) finish(receipt *Receipt) error {
	_, err := r.Ack(receipt, "T", "g", 0, receipt.Offset)
	return err
}

func (r *rig) bodies(topic string) (list []string) {
	synctest.Wait()
	for at := range r.log.MaxOffset(topic, 0) {
		raw, err := r.log.ReadRecord(r.log.QueueEntries(topic, 0, at, 1)[0].PhyOffset, nil)
		require.NoError(r.t, err)
		rec, err := codec.ParseRecord(raw, true)
		require.NoError(r.t, err)
		list = append(list, string(rec.Body))
	}
	return list
}

func (r *rig) returned() []string { return r.bodies(codec.PopRetryTopicV1("T", "g")) }

// after lets virtual time pass until everything that is due then has happened.
func after(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}
