package brokertest

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/clock"
	"skylark/internal/shared/insight"
	"skylark/internal/vfs"
	"skylark/store"
)

const (
	ExpiringConf = "deleteCommitLogFilesInterval=1\n"
	TieredConf   = "messageStorePlugIn=" + config.TieredPlugIn + "\ntieredStoreFilePath=/tier\n"
)

func (b *Instance) CreateWithAttributes(topicName, attributes string) *codec.Command {
	return b.Do(TopicRequest(topicName, 1, 6, attributes))
}

// RollAndExpire deletes the log files that hold what was sent.
func (b *Instance) RollAndExpire() {
	end := b.Store().MaxPhyOffset()
	for range 2 {
		b.MustSend("T", 0, "", strings.Repeat("x", 40000))
	}
	require.NoError(b.T, b.Store().Flush())
	for at := b.Store().MinPhyOffset(); at < end; at += 65536 {
		require.NoError(b.T, b.Options.FS.Chtimes(fmt.Sprintf("%s/commitlog/%020d", b.Setup.Dir, at), time.Unix(1, 0)))
	}
	b.Eventually(func() bool {
		b.Store().DeleteExpiredFiles()
		return b.Store().MinPhyOffset() >= end
	})
}

func (b *Instance) SegmentFiles() []string {
	files, err := filepath.Glob(filepath.Join(b.Setup.Dir, store.CompactedDir, "*/*/*.seg"))
	require.NoError(b.T, err)
	return files
}

// Commit stores an offset of a group.
func (p *Peer) Commit(groupName, topicName string, queueID int32, at codec.QueueOffset) {
	p.T.Helper()
	p.MustCall(codec.ReqUpdateConsumerOffset, &codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: groupName,
		Topic: topicName, QueueID: queueID, CommitOffset: at}, nil)
}

func (b *Instance) RecreateTopic(name string) {
	b.RemoveTopic(name)
	b.CreateTopic(name, 2, codec.PermRead|codec.PermWrite)
}

const Everything = insight.Everything

func (p *Peer) Purge(topicName string, before int64) *codec.Command {
	return p.Call(codec.ReqPurgeTopic, &insight.PurgeHeader{Topic: topicName, Before: before}, nil)
}

func (b *Instance) Loss(h insight.LossHeader) (l insight.Loss) {
	answer := b.Call(codec.ReqPreviewLoss, &h, nil)
	Permitted(b.T, answer)
	require.NoError(b.T, json.Unmarshal(answer.Body, &l))
	l.Before = 0
	return l
}

// PullFromZero follows the broker's offsets, as a client does.
func (b *Instance) PullFromZero(topicName string) (all []string) {
	for at := codec.QueueOffset(0); ; {
		answer, h := b.Pulled(b.Do(PullRequest("puller", topicName, 0, at, 0)))
		if answer.Code == codec.RespSuccess {
			all = append(all, Bodies(b.T, answer)...)
		}
		if h.NextBeginOffset <= at {
			return all
		}
		at = h.NextBeginOffset
	}
}

// LargeTable takes several pages.
const LargeTable = 2000

// FillTables creates topics t0…, groups g0…, and an offset for each pair of them.
func (b *Instance) FillTables() {
	var topics []body.TopicConfig
	var groups []*body.SubscriptionGroupConfig
	for i := range LargeTable {
		topics = append(topics, body.TopicConfig{TopicName: fmt.Sprint("t", i), ReadQueueNums: 1, WriteQueueNums: 1, Perm: 6,
			TopicFilterType: body.SingleTag})
		groups = append(groups, body.NewSubscriptionGroupConfig(fmt.Sprint("g", i)))
	}
	require.NoError(b.T, errors.Join(b.Topics.Update(topics...), b.Groups.Update(groups...)))
	for i := range LargeTable {
		require.NoError(b.T, b.Offsets.Commit(netip.AddrPort{}, groups[i].GroupName, topics[i].TopicName, 0, 0))
	}
	require.NoError(b.T, b.Offsets.Persist())
}

const TwoFilesConf = "commitLogMaxBytes=131072\ncleanResourceInterval=1000\n"

// FillFiles sends n messages, of which a log file of 64 KiB takes one.
func (b *Instance) FillFiles(topicName string, n int) {
	for range n {
		b.MustSend(topicName, 0, "", strings.Repeat("x", 40<<10))
	}
}

func (b *Instance) FirstLogFile() int { return int(b.Store().MinPhyOffset() >> 16) }

// PlaceGroup makes a group that has read queue 0 up to an offset.
func (b *Instance) PlaceGroup(groupName, topicName string, at codec.QueueOffset) {
	b.Groups.FindAll([]string{groupName})
	require.NoError(b.T, b.Offsets.Commit(b.Addr(), groupName, topicName, 0, at))
}

func (b *Instance) PreviewLimit(maxBytes int64) (p insight.RetentionPreview) {
	answer := b.Call(codec.ReqPreviewRetention, &insight.RetentionHeader{Hours: 72, MaxBytes: maxBytes}, nil)
	require.NoError(b.T, json.Unmarshal(answer.Body, &p), answer.Remark)
	return p
}

const FirstLog = "/data/commitlog/00000000000000000000"

// Patch overwrites bytes of a file.
func Patch(t *testing.T, fsys vfs.FS, name string, at int64, data []byte) {
	t.Helper()
	f, err := fsys.OpenReadWrite(name)
	require.NoError(t, err)
	_, err = f.WriteAt(data, at)
	require.NoError(t, err)
	require.NoError(t, f.Sync())
	require.NoError(t, f.Close())
}

const WaitingConf = PopConf + "mappedFileSizeCommitLog=65536\nmessageDelayLevel=1s 40s\ntimerRollWindowSlot=16\n" +
	"popFromRetryProbability=0\nautoCreateTopicEnable=false\n"

// Elapse lets virtual time pass.
func Elapse(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// StartWaiting starts a broker in virtual time with the topic T and a clock that can step.
func StartWaiting(t *testing.T, conf string) (*Instance, *clock.Stepped) {
	c := clock.NewStepped(clock.System)
	b := Start(t, Setup{Virtual: true, FS: vfs.NewMem(), Clock: c, Conf: WaitingConf + conf})
	b.CreateTopic("T", 2, codec.PermRead|codec.PermWrite)
	Elapse(100 * time.Millisecond)
	return b, c
}

// PopAs pops for a group, with an invisible time of 40 s.
func (b *Instance) PopAs(groupName, topicName string, alter ...func(h *codec.PopMessageRequestHeader)) *codec.Command {
	b.T.Helper()
	Elapse(10 * time.Millisecond)
	return b.Do(PopRequest(topicName, -1, 32, 40*time.Second, 0, func(h *codec.PopMessageRequestHeader) {
		h.ConsumerGroup, h.BornTime = groupName, 0
		for _, f := range alter {
			f(h)
		}
	}))
}

func InOrder(h *codec.PopMessageRequestHeader) { h.Order = true }

// WaitingKinds make the message "m" of topic T, with more properties, wait for 40 s. The function that they return tells
// what a consumer gets. It is nil if the send was refused as illegal.
var WaitingKinds = map[string]func(b *Instance, props string) func(b *Instance) []string{
	"delay": func(b *Instance, props string) func(*Instance) []string {
		return b.SendWaiting("DELAY\x012\x02" + props)
	},
	"timer": func(b *Instance, props string) func(*Instance) []string {
		return b.SendWaiting("TIMER_DELAY_SEC\x0140\x02" + props)
	},
	"half": func(b *Instance, props string) func(*Instance) []string { return b.prepareWaiting(props) },
	"timed half": func(b *Instance, props string) func(*Instance) []string {
		return b.prepareWaiting("TIMER_DELAY_SEC\x011\x02" + props)
	},
	"retry": func(b *Instance, props string) func(*Instance) []string {
		if b.SendWaiting(props) == nil {
			return nil
		}
		require.Zero(b.T, b.SendBack("g", b.All("T", 1)[0].PhyOffset, 2, nil).Code)
		return func(b *Instance) []string { return Bodies(b.T, b.Do(PullRequest("g", "%RETRY%g", 0, 0, 0))) }
	},
	"pop":         func(b *Instance, props string) func(*Instance) []string { return b.PopWaiting(props) },
	"orderly pop": func(b *Instance, props string) func(*Instance) []string { return b.PopWaiting(props, InOrder) },
}

func (b *Instance) SendWaiting(props string) func(*Instance) []string {
	answer := b.Send("T", 1, props, []byte("m"))
	if answer.Code == codec.RespMessageIllegal {
		return nil
	}
	require.Zero(b.T, answer.Code, answer.Remark)
	Elapse(10 * time.Millisecond)
	return func(b *Instance) []string { return Texts(b.All("T", 1)) }
}

func (b *Instance) prepareWaiting(props string) func(*Instance) []string {
	got := b.SendWaiting(HalfProps("pg") + props)
	if got == nil {
		return nil
	}
	end := codec.EndTransactionRequestHeader{ProducerGroup: "pg", MsgID: "m",
		CommitLogOffset: b.All(codec.HalfTopic, 0)[0].PhyOffset}
	return func(b *Instance) []string {
		b.EndTransaction(end, codec.SysFlagTransactionCommit)
		Elapse(3 * time.Second)
		return got(b)
	}
}

func (b *Instance) PopWaiting(props string, alter ...func(*codec.PopMessageRequestHeader)) func(*Instance) []string {
	if b.SendWaiting(props) == nil {
		return nil
	}
	got := func(b *Instance) []string { return Bodies(b.T, b.PopAs("g", "T", alter...)) }
	require.Equal(b.T, []string{"m"}, got(b))
	return got
}

// EachWaitingKind runs f in virtual time for every kind and variant.
func EachWaitingKind[V any](t *testing.T, variants []V, f func(t *testing.T, kind string, variant V)) {
	for _, kind := range slices.Sorted(maps.Keys(WaitingKinds)) {
		for _, v := range variants {
			t.Run(fmt.Sprint(kind, "/", v), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { f(t, kind, v) }) })
		}
	}
}

// FinishLogFile writes until the first log file has a successor.
func (b *Instance) FinishLogFile() {
	b.CreateTopic("filler", 1, codec.PermRead|codec.PermWrite)
	b.FillFiles("filler", 2)
	Elapse(time.Second)
}

// ExpireFirstLogFile makes the first log file old and asks for its deletion.
func (b *Instance) ExpireFirstLogFile() {
	require.NoError(b.T, b.Store().Flush())
	require.NoError(b.T, b.Setup.FS.Chtimes(FirstLog, time.Now().Add(-100*time.Hour)))
	b.Store().DeleteExpiredFiles()
	Elapse(time.Second)
}
