package replication_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/internal/inside"
	"skylark/codec"
	"skylark/internal/vfs"
)

func TestRefusedSendsGetACodeThatTheClientRetries(t *testing.T) {
	refusers := map[string]func(b *Instance){
		"REJECTREQUEST":   func(b *Instance) { b.Store().Follow() },
		"HANDOVER":        func(b *Instance) { b.Cluster.Gate().Hold() },
		"is being stored": func(b *Instance) { b.Duplicates().Of("T").Claim([]byte("id"), b.Options.Clock.Millis()) },
	}
	const goClient = 317
	for remark, prepare := range refusers {
		synctest.Test(t, func(t *testing.T) {
			b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true, Conf: "duplicateSuppressionEnable=true\n"})
			b.CreateTopic("T", 1, 6)
			prepare(b)
			for version, want := range map[int]int{goClient: codec.RespServiceNotAvailable,
				codec.Version498: codec.RespServiceNotAvailable, codec.Version530: codec.RespSystemBusy} {
				req := SendRequest("T", 0, "UNIQ_KEY\x01id\x02", []byte("x"))
				req.Version = version
				resp := b.Do(req)
				require.Contains(t, resp.Remark, remark)
				require.Equal(t, want, resp.Code, "version %d", version)
			}
		})
	}
}

func TestMinOffsetOfEmptyBatchQueue(t *testing.T) {
	b := StartBroker(t, "")
	b.CreateBatchTopic("Batch", 2)
	b.CreateTopic("Simple", 1, 6)
	b.MustSend("Batch", 1, "", "x")
	b.WaitQueue("Batch", 1, 1)
	f := func(topic string, queueID int32) string {
		return b.MustCall(codec.ReqGetMinOffset, &codec.TopicQueueRequestHeader{Topic: topic, QueueID: queueID}, nil).Get("offset")
	}
	require.Equal(t, []string{"-1", "0", "0"}, []string{f("Batch", 0), f("Batch", 1), f("Simple", 0)})
}

func TestRegistrationAfterNamesrvRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ns := NewNamesrv(t)
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true, Namesrv: ns, Conf: "namesrvAddr=ns:9876\n"})
		b.CreateTopic("T", 1, 6)
		for _, downtime := range []time.Duration{0, 3100 * time.Millisecond} {
			synctest.Wait()
			ns.Set(func() { ns.Down["ns:9876"], ns.Served = true, nil; ns.Conns[len(ns.Conns)-1].Close() })
			time.Sleep(downtime)
			ns.Set(func() { clear(ns.Down) })
			time.Sleep(500 * time.Millisecond)
			got := ns.Take()
			require.Len(t, got, 1)
			require.Contains(t, Registered(t, got[0]), "T")
		}
	})
}

// A SYNC_MASTER refuses sends until its slave has found it.
func TestSlaveSoonFindsAMasterThatStartsLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ns := NewNamesrv(t)
		ns.Down["master:10911"], ns.Down["master:10909"] = true, true
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true, Namesrv: ns,
			Conf: "namesrvAddr=ns:9876\nbrokerRole=SLAVE\nbrokerId=1\n"})
		time.Sleep(10*time.Second + time.Millisecond)
		ns.Set(func() { ns.Master = "master:10911" })
		time.Sleep(time.Second)
		require.Regexp(t, `master changed.* to=master:10911`, b.Log.String())
		ns.Take()
		time.Sleep(15 * time.Second)
		require.Empty(t, ns.Take())
	})
}

func TestRegistrationAtEveryAddressOfAName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ns, hosts := NewNamesrv(t), []string{"127.0.0.2", "127.0.0.3"}
		lookup := func(context.Context, string) (found []string, err error) {
			ns.Set(func() { found = hosts })
			if found == nil {
				err = errors.New("no answer")
			}
			return found, err
		}
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true, Namesrv: ns, Conf: "namesrvAddr=ns:9876\n",
			Hooks: inside.Hooks{LookupHost: lookup}})
		f := func(wait time.Duration, want ...string) {
			t.Helper()
			time.Sleep(wait)
			require.Equal(t, want, b.Registrar.Servers())
			require.Len(t, ns.Take(), 2)
		}
		f(time.Second, "127.0.0.2:9876", "127.0.0.3:9876")
		ns.Set(func() { // both restart, one at a new address
			hosts, ns.Down["127.0.0.3:9876"] = []string{"127.0.0.2", "127.0.0.4"}, true
			ns.Conns[0].Close()
			ns.Conns[1].Close()
		})
		f(time.Second, "127.0.0.2:9876", "127.0.0.4:9876")
		ns.Set(func() { hosts = nil })
		f(30*time.Second, "127.0.0.2:9876", "127.0.0.4:9876")
	})
}

func TestStartSaysWhatSendOKMeans(t *testing.T) {
	t.Parallel()
	f := func(b *Instance, means string, warns bool) {
		t.Helper()
		require.Regexp(t, `broker started.* sendOK="[^"]*`+means, b.Log.String())
		require.Equal(t, warns, strings.Contains(b.Log.String(), "SYNC_MASTER waits for no replica"))
	}
	const syncMaster = "brokerRole=SYNC_MASTER\n"
	f(StartBroker(t, ""), "page cache; no replica", false)
	f(StartBroker(t, syncMaster+"flushDiskType=SYNC_FLUSH"), "disk and received by 1 slave", false)
	f(StartBroker(t, syncMaster+"haAckRule=java5"), "no replica", true)
	g := StartGuided(t)
	f(g.Broker(syncMaster), "no replica", true)
	f(g.Broker(syncMaster+"allAckInSyncStateSet=true"), "whole SyncStateSet", false)
}

func TestStartWarnsOfAFailoverThatLosesMessages(t *testing.T) {
	t.Parallel()
	g := StartGuided(t)
	for settings, warns := range map[string]bool{"allAckInSyncStateSet=false": true, "allAckInSyncStateSet=true": false,
		"haAckRule=majority\ntotalReplicas=3": false} {
		require.Equal(t, warns, strings.Contains(g.Broker(settings).Log.String(), "set haAckRule=majority"), settings)
	}
}
