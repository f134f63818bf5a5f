package broker

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/vfs"
)

func TestRefusedSendsGetACodeThatTheClientRetries(t *testing.T) {
	refusers := map[string]func(b *testBroker){
		"REJECTREQUEST":   func(b *testBroker) { b.store.Follow() },
		"HANDOVER":        func(b *testBroker) { b.cluster.Gate().Hold() },
		"is being stored": func(b *testBroker) { b.Duplicates().Of("T").Claim([]byte("id"), b.o.Clock.Millis()) },
	}
	const goClient = 317
	for remark, prepare := range refusers {
		synctest.Test(t, func(t *testing.T) {
			b := start(t, setup{fs: vfs.NewMem(), virtual: true, conf: "duplicateSuppressionEnable=true\n"})
			b.createTopic("T", 1, 6)
			prepare(b)
			for version, want := range map[int]int{goClient: codec.RespServiceNotAvailable,
				codec.Version498: codec.RespServiceNotAvailable, codec.Version530: codec.RespSystemBusy} {
				req := sendRequest("T", 0, "UNIQ_KEY\x01id\x02", []byte("x"))
				req.Version = version
				resp := b.do(req)
				require.Contains(t, resp.Remark, remark)
				require.Equal(t, want, resp.Code, "version %d", version)
			}
		})
	}
}

func TestMinOffsetOfEmptyBatchQueue(t *testing.T) {
	b := startBroker(t, "")
	b.createBatchTopic("Batch", 2)
	b.createTopic("Simple", 1, 6)
	b.mustSend("Batch", 1, "", "x")
	b.waitQueue("Batch", 1, 1)
	f := func(topic string, queueID int32) string {
		return b.mustCall(codec.ReqGetMinOffset, &codec.TopicQueueRequestHeader{Topic: topic, QueueID: queueID}, nil).Get("offset")
	}
	require.Equal(t, []string{"-1", "0", "0"}, []string{f("Batch", 0), f("Batch", 1), f("Simple", 0)})
}

func TestRegistrationAfterNamesrvRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ns := newNamesrv(t)
		b := start(t, setup{fs: vfs.NewMem(), virtual: true, namesrv: ns, conf: "namesrvAddr=ns:9876\n"})
		b.createTopic("T", 1, 6)
		for _, downtime := range []time.Duration{0, 3100 * time.Millisecond} {
			synctest.Wait()
			ns.set(func() { ns.down["ns:9876"], ns.served = true, nil; ns.conns[len(ns.conns)-1].Close() })
			time.Sleep(downtime)
			ns.set(func() { clear(ns.down) })
			time.Sleep(500 * time.Millisecond)
			got := ns.take()
			require.Len(t, got, 1)
			require.Contains(t, registered(t, got[0]), "T")
		}
	})
}

// A SYNC_MASTER refuses sends until its slave has found it.
func TestSlaveSoonFindsAMasterThatStartsLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ns := newNamesrv(t)
		ns.down["master:10911"], ns.down["master:10909"] = true, true
		b := start(t, setup{fs: vfs.NewMem(), virtual: true, namesrv: ns,
			conf: "namesrvAddr=ns:9876\nbrokerRole=SLAVE\nbrokerId=1\n"})
		time.Sleep(10*time.Second + time.Millisecond)
		ns.set(func() { ns.master = "master:10911" })
		time.Sleep(time.Second)
		require.Regexp(t, `master changed.* to=master:10911`, b.log.String())
		ns.take()
		time.Sleep(15 * time.Second)
		require.Empty(t, ns.take())
	})
}

func TestRegistrationAtEveryAddressOfAName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ns, hosts := newNamesrv(t), []string{"127.0.0.2", "127.0.0.3"}
		lookup := func(context.Context, string) (found []string, err error) {
			ns.set(func() { found = hosts })
			if found == nil {
				err = errors.New("no answer")
			}
			return found, err
		}
		b := start(t, setup{fs: vfs.NewMem(), virtual: true, namesrv: ns, conf: "namesrvAddr=ns:9876\n",
			hooks: hooks{lookupHost: lookup}})
		f := func(wait time.Duration, want ...string) {
			t.Helper()
			time.Sleep(wait)
			require.Equal(t, want, b.registrar.Servers())
			require.Len(t, ns.take(), 2)
		}
		f(time.Second, "127.0.0.2:9876", "127.0.0.3:9876")
		ns.set(func() { // both restart, one at a new address
			hosts, ns.down["127.0.0.3:9876"] = []string{"127.0.0.2", "127.0.0.4"}, true
			ns.conns[0].Close()
			ns.conns[1].Close()
		})
		f(time.Second, "127.0.0.2:9876", "127.0.0.4:9876")
		ns.set(func() { hosts = nil })
		f(30*time.Second, "127.0.0.2:9876", "127.0.0.4:9876")
	})
}

func TestStartSaysWhatSendOKMeans(t *testing.T) {
	t.Parallel()
	f := func(b *testBroker, means string, warns bool) {
		t.Helper()
		require.Regexp(t, `broker started.* sendOK="[^"]*`+means, b.log.String())
		require.Equal(t, warns, strings.Contains(b.log.String(), "SYNC_MASTER waits for no replica"))
	}
	const syncMaster = "brokerRole=SYNC_MASTER\n"
	f(startBroker(t, ""), "page cache; no replica", false)
	f(startBroker(t, syncMaster+"flushDiskType=SYNC_FLUSH"), "disk and received by 1 slave", false)
	f(startBroker(t, syncMaster+"haAckRule=java5"), "no replica", true)
	g := startGuided(t)
	f(g.broker(syncMaster), "no replica", true)
	f(g.broker(syncMaster+"allAckInSyncStateSet=true"), "whole SyncStateSet", false)
}

func TestStartWarnsOfAFailoverThatLosesMessages(t *testing.T) {
	t.Parallel()
	g := startGuided(t)
	for settings, warns := range map[string]bool{"allAckInSyncStateSet=false": true, "allAckInSyncStateSet=true": false,
		"haAckRule=majority\ntotalReplicas=3": false} {
		require.Equal(t, warns, strings.Contains(g.broker(settings).log.String(), "set haAckRule=majority"), settings)
	}
}
