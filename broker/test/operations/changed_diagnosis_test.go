package operations_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/errorfs"
)

func TestDiagnosisNamesWhatStopsABroadcastingGroup(t *testing.T) {
	for name, c := range map[string]struct {
		forbid func(*fleet)
		want   string
	}{
		"topic":  {func(f *fleet) { f.a.CreateTopic("T", 1, codec.PermWrite) }, "disabled: T on broker-a"},
		"broker": {func(f *fleet) { Permitted(f, f.a.UpdateConfig("brokerPermission=2")) }, "disabled: T on broker-a"},
		"ban":    {func(f *fleet) { require.NoError(f, f.a.Groups.SetForbidden("g", "T", true)) }, "disabled: T on broker-a"},
		"group": {func(f *fleet) {
			f.a.CreateGroup("g", func(g *body.SubscriptionGroupConfig) { g.ConsumeBroadcastEnable = false })
		}, "disabled: broker-a"},
	} {
		t.Run(name, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				f.a.SendN("T", 0, 3)
				f.broadcast()
				require.Equal(f, []string{"broadcasts: "}, f.causes())
				c.forbid(f)
				require.Equal(f, codec.RespNoPermission, f.a.PullGroup("g", "T", 0, 1).Code)
				require.Equal(f, []string{c.want, "broadcasts: "}, f.causes())
			})
		})
	}
}

func TestDiagnosisKnowsThatAGroupNoLongerPops(t *testing.T) {
	for want, held := range map[string]map[int32]*body.ProcessQueueInfo{
		"stuck-message: c holds offset 1 of queue 0 of T on broker-a": {
			0: {CommitOffset: 1, CachedMsgCount: 1, CachedMsgMinOffset: 1}},
		"unowned-queue: ": {1: {}},
	} {
		twoBrokers(t, "", func(f *fleet) {
			f.a.CreateTopic("T", 2, 6)
			f.a.SendN("T", 0, 9)
			f.a.MustAck(f.a.PopN("T", 1, time.Hour)[0])
			Elapse(time.Minute)
			p, info := f.a.Dial(), &body.ConsumerRunningInfo{MQTable: map[body.MessageQueue]*body.ProcessQueueInfo{}}
			for id, q := range held {
				info.MQTable[f.a.Self.Queue("T", id)] = q
			}
			p.Serve = func(req *codec.Command) *codec.Command {
				resp := codec.NewResponse(req, codec.RespSuccess, "")
				resp.Body, _ = body.Encode(info)
				return resp
			}
			p.Beat("c", Consumer(f, "g", 1, "T *"))
			for id, q := range held {
				p.Do(PullRequest("g", "T", int(id), codec.QueueOffset(q.CommitOffset), 0))
			}
			require.Equal(f, []string{want}, f.causes())
		})
	}
}

func TestDiagnosisNamesAnArchiveThatCannotBeRead(t *testing.T) {
	for name, read := range map[string]func(*fleet) *codec.Command{
		"pull": func(f *fleet) *codec.Command { return f.a.Do(PullRequest("g", "T", 0, 0, 0)) },
		"pop":  func(f *fleet) *codec.Command { return f.a.PopAs("g", "T") },
	} {
		for _, restart := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				twoBrokers(t, archiving, func(f *fleet) {
					var down atomic.Bool
					s := f.a.Setup
					s.FS = errorfs.Wrap(s.FS, &errorfs.Rule{Ops: ^errorfs.Kind(0), Hook: func(op errorfs.Op) error {
						if down.Load() && strings.HasPrefix(op.Path, "/tier") {
							return errors.New("the tier is down")
						}
						return nil
					}})
					f.a.HangUpAndStop()
					f.a = Start(f, s)
					f.a.SendN("T", 0, 3)
					f.a.Commit("g", "T", 0, 0)
					f.a.RollAndExpire()
					Elapse(3 * time.Minute)
					if down.Store(true); restart {
						f.a.HangUpAndStop()
						f.a = Start(f, s)
						Elapse(time.Second)
					}
					require.NotEqual(f, codec.RespSuccess, read(f).Code)
					require.Equal(f, []string{"archive-unreadable: offset 0 of queue 0 of T on broker-a"}, f.findings())
					down.Store(false)
					Elapse(2 * time.Minute)
					require.NotContains(f, f.findings()[0], "archive-unreadable")
				})
			})
		}
	}
}
