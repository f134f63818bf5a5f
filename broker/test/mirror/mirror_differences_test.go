package mirror_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

func warningsOf(s *Site) string {
	return strings.Join(s.MirrorStatus().Warnings, "\n")
}

func TestMirrorCopiesAQueueThatCameAndWentDuringAPause(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.Commit("g", "T", 0, 0)
		target.Mirror(source.Creation())
		target.Tell(insight.PauseMirror)
		source.CreateTopic("T", 4, 6)
		source.SendN("T", 3, 5) // queue 2 stays empty
		source.CreateTopic("T", 2, 6)
		target.Mirror(insight.MirrorChange{Action: insight.ResumeMirror})
		require.EqualValues(t, 5, target.Store().MaxOffset("T", 3))
		target.RequireHealthy()
		target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		got, _ := target.PullOn(3, 0)
		require.Equal(t, AllFive, got)
	})
}

func TestMirrorWarnsThatAPromotionOpensAReadOnlyTopic(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		const warning = "topic T is read-only at the source"
		source.CreateTopic("T", 2, codec.PermRead)
		target.Mirror(source.Creation())
		require.Contains(t, warningsOf(target), warning)
		source.Stop()
		require.Contains(t, string(target.TryMirror(insight.MirrorChange{Action: insight.ForceMirror}).Body), warning)
	})
}

func TestMirrorReportsUsersThatHaveChangedSinceTheirCopy(t *testing.T) {
	TwoSites(t, ACLConf, func(t *testing.T, source, target *Site) {
		source.AddUser("alice", "Topic:T Pub")
		source.AddUser("own", "Topic:T Pub")
		target.AddUser("local", "Topic:T Pub")
		Permitted(t, target.PutUser(codec.ReqAuthCreateUser, "own", body.UserInfo{Password: "another"}))
		Permitted(t, source.PutUser(codec.ReqAuthCreateUser, "copier", body.UserInfo{Password: "hush-copier", UserType: "Super"}))
		c := source.Creation()
		c.Login = &insight.MirrorLogin{AccessKey: "copier", SecretKey: "hush-copier"}
		target.Mirror(c)
		c.Action = insight.CopyUsers
		target.Mirror(c)
		target.Instance = target.Kill()
		f := func(warning string, change func(*Site)) {
			t.Helper()
			change(source)
			Elapse(time.Minute)
			require.Contains(t, warningsOf(target), warning)
			target.RequireMetrics(map[string]float64{"skylark_mirror_omissions": 1})
			change(target)
			Elapse(time.Minute)
			target.RequireMetrics(map[string]float64{"skylark_mirror_omissions": 0})
		}
		update := func(to body.UserInfo) func(*Site) {
			return func(s *Site) { Permitted(t, s.PutUser(codec.ReqAuthUpdateUser, "alice", to)) }
		}
		f("user alice has another password", update(body.UserInfo{Password: "hush-other"}))
		f("user alice has another type, status or limit", update(body.UserInfo{UserStatus: "disable"}))
		f("user alice has other policies", func(s *Site) {
			s.MustCall(codec.ReqAuthDeleteACL, &codec.ACLRequestHeader{Subject: "User:alice"}, nil)
		})
		f("user bob exists only at the source", func(s *Site) { s.AddUser("bob", "Topic:T Pub") })
		f("user bob is deleted at the source", func(s *Site) {
			s.MustCall(codec.ReqAuthDeleteUser, &codec.UserRequestHeader{Username: "bob"}, nil)
		})
	})
}

func TestMirrorWarnsOfAttributesThatItCannotCopy(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.SetOrderScope("key")
		Permitted(t, source.GroupAttribute("+priority.factor", "7"))
		Permitted(t, source.CreateWithAttributes("R", "+reserve.time=5"))
		// No request stores such values, but another program or an edited file can hold them.
		source.Groups.Get("g").Config.Attributes["order.scope"] = "keys"
		source.Topics.Get("R").Config.Attributes["reserve.time"] = "5h"
		target.Mirror(source.Creation())
		require.Equal(t, map[string]string{"priority.factor": "7"}, target.Groups.Get("g").Config.Attributes)
		require.Regexp(t, `group g is mirrored without .*order.scope is "keys": want one of \[queue key\]`, warningsOf(target))
		require.Regexp(t, `topic R is mirrored without .*reserve.time is "5h"; want hours`, warningsOf(target))

		source.SetOrderScope("key")
		Permitted(t, source.CreateWithAttributes("R", "+reserve.time=5"))
		Elapse(time.Minute)
		require.True(t, target.Groups.Get("g").OrdersByKey())
		require.Empty(t, warningsOf(target))
	})
}
