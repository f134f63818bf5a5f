package group

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/access"
	"skylark/internal/vfs"
)

// preparing keeps users without enforcing them, and without a password that the replicas share.
const preparing = "authenticationMetadataProvider=" +
	"org.apache.rocketmq.auth.authentication.provider.LocalAuthenticationMetadataProvider\n"

// singleRun is scenario for what does not depend on the moment.
func singleRun(t *testing.T, settings string, f func(r *rig, master *machine)) {
	run(t, 1, 1, settings, func(r *rig) {
		master := r.awaitService()
		r.must(master, putTopic(topic, 1))
		r.must(master, putGroup(consumers, 16))
		f(r, master)
	})
}

func createUser(name, userType string) *codec.Command {
	return request(codec.ReqAuthCreateUser, &codec.UserRequestHeader{Username: name},
		&body.UserInfo{Password: "hush-" + name, UserType: userType})
}

func (r *rig) expectUsers(m *machine, names ...string) {
	r.t.Helper()
	got, want := tables{}, tables{}
	r.addUsers(m, got)
	for _, name := range names {
		want["user "+name] = "enable"
	}
	if d := got.differences(want); len(d) > 0 {
		r.failf("wrong state: at %v %q", m, d)
	}
}

func (r *rig) expectRefusal(m *machine, req *codec.Command, remark string) {
	r.t.Helper()
	if a := r.observer.callFor(time.Minute, m, req); a == nil || succeeded(a) || !strings.Contains(a.Remark, remark) {
		r.failf("not refused: request %d to %v: %s, want %q", req.Code, m, outcome(a), remark)
	}
}

func TestUsersSurviveAFailoverWithoutASharedPassword(t *testing.T) {
	scenario(t, majority+preparing, func(r *rig, master *machine) {
		r.must(master, createUser("first", "Normal"))
		for _, m := range r.brokers { // as mqadmin does
			r.must(m, createUser("normal", "Normal"))
			r.must(m, createUser("super", "Super"))
		}
		r.must(master, deleteUser("super"))
		old := master
		master = r.failOver(old)
		r.expectUsers(master, "first", "normal")

		old.wipe()
		old.start()
		r.must(r.awaitSync(), createUser("last", "Normal"))
		for _, m := range r.brokers {
			m.kill()
		}
		for _, m := range r.brokers {
			m.start()
		}
		r.awaitService()
		elapse(longEnough)
		for _, m := range r.brokers {
			r.expectUsers(m, "first", "normal", "last")
			log := string(sure(vfs.ReadFile(m.disk, logDir+"/00000000000000000000")))
			if !strings.Contains(log, "first") || strings.Contains(log, "hush-") {
				r.failf("exposed: the log of %v lacks a user's name, or has a password", m)
			}
		}
	})
}

func TestUserThatTheReplicasCouldNotReadIsRefused(t *testing.T) {
	singleRun(t, majority+preparing, func(r *rig, master *machine) {
		r.net.ignore(codec.ReqSyncUsers)
		slave := r.others(master)[0]
		slave.wipe()
		slave.start()
		r.awaitSync()
		r.expectRefusal(master, createUser("first", "Normal"), "innerClientAuthenticationCredentials")
		r.expectUsers(master)
	})
}

func TestChangeOfOneUserLogsOneUser(t *testing.T) {
	singleRun(t, majority+guarded, func(r *rig, master *machine) {
		names := []string{"root"}
		for i := range 100 {
			names = append(names, fmt.Sprint("user", i))
			r.must(master, createUser(names[i+1], pick(r.rnd, "Normal", "Super")))
		}
		for _, req := range []*codec.Command{createUser("normal", "Normal"), createUser("super", "Super"),
			putPolicy("normal", topic, "10.0.0.1"), deleteUser("normal")} {
			before := r.epochs(master).MaxOffset
			r.must(master, req)
			if grown := r.epochs(master).MaxOffset - before; grown > 1024 {
				r.failf("too much: request %d adds %d bytes to the log", req.Code, grown)
			}
		}
		r.must(master, deleteUser("super")) // which changes the key
		r.expectUsers(r.failOver(master), names...)
	})
}

func TestUnconfirmedPopIsReleasedAndCostsNoAttempt(t *testing.T) {
	for name, settings := range map[string]string{"majority": majority, "allAck": allAck + "minInSyncReplicas=2\n"} {
		for _, orderly := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ",orderly=", orderly), func(t *testing.T) {
				singleRun(t, settings, func(r *rig, master *machine) {
					bodies, p := r.fill(master, plain, 3), popper{consumers, topic, time.Hour, orderly}
					r.delayLog(master, 8*time.Second)
					r.expectRefusal(master, p.pop(3), "not confirmed")
					elapse(2 * time.Second)
					r.net.heal()
					master = r.awaitSync()
					r.expectAll(bodies, func() []delivery { return r.firstAttempts(r.observer.callAt(master, p.pop(3))) })
				})
			})
		}
	}
}

// firstAttempts is deliveries for messages that no consumer has had before.
func (r *rig) firstAttempts(answer *codec.Command) []delivery {
	if succeeded(answer) {
		sure(0, client.EachRecord(answer.Body, func(rec *codec.Record) error {
			if rec.ReconsumeTimes != 0 {
				r.failf("attempt lost: %s comes as retry %d", rec.Body, rec.ReconsumeTimes)
			}
			return nil
		}))
	}
	return r.deliveries(answer)
}

func TestOffsetThatALiteSubscriptionMovesSurvivesAFailover(t *testing.T) {
	singleRun(t, majority+"enableLmq=true\nenableMultiDispatch=true\n", func(r *rig, master *machine) {
		parent, g := putTopic("parent", 1), body.NewSubscriptionGroupConfig("lite")
		parent.Set("attributes", "+message.type=LITE,+lite.topic.expiration=60")
		g.Attributes = map[string]string{"+lite.bind.topic": "parent"}
		r.must(master, parent)
		r.must(master, request(codec.ReqUpdateAndCreateSubscriptionGroup, nil, g))
		for range 5 {
			h := r.newMessage(plain, "parent", 0).header()
			h.Properties.Value = codec.AppendProperty(h.Properties.Value, codec.PropLiteTopic, "a")
			r.must(master, client.NewSend(h, []byte("body")))
		}
		end := slot{codec.LiteQueue("parent", "a"), 0, 5}
		r.must(master, commit("lite", end))
		subscribe := func(option *body.OffsetOption) *codec.Command {
			return request(codec.ReqLiteSubscriptionCtl, nil, &body.LiteSubscriptionCtlRequestBody{
				SubscriptionSet: []*body.LiteSubscription{{Action: body.LitePartialAdd, ClientID: "one", Group: "lite",
					Topic: "parent", LiteTopicSet: []string{"a"}, OffsetOption: option}}})
		}
		fromFirst := &body.OffsetOption{Type: "POLICY", Value: 1}
		elapse(time.Second)
		r.expectRefusal(r.others(master)[0], subscribe(fromFirst), "not the master")
		r.expectRefusal(r.others(master)[0], subscribe(nil), "not the master") // the master would never learn of it

		r.must(master, subscribe(fromFirst))
		master = r.failOver(master)
		r.expect(master, offsetKey("lite", end), "0")

		r.must(master, commit("lite", end))
		r.delayLog(master, forever)
		for range 2 { // the second finds the offset moved, but no more confirmed than the first
			r.expectRefusal(master, subscribe(fromFirst), "not confirmed")
		}
	})
}

func TestStringsInStateRecordsAreBounded(t *testing.T) {
	singleRun(t, majority+guarded, func(r *rig, master *machine) {
		with := func(req *codec.Command, field, value string) *codec.Command {
			req.Set(field, value)
			return req
		}
		group := func(change func(*body.SubscriptionGroupConfig)) *codec.Command {
			g := body.NewSubscriptionGroupConfig(consumers)
			change(g)
			return request(codec.ReqUpdateAndCreateSubscriptionGroup, nil, g)
		}
		long, p := strings.Repeat("0", 1024)+"1", popper{consumers, topic, time.Minute, true}
		r.fill(master, plain, 1)
		r.expectRefusal(master, with(p.pop(1), "attemptId", long), "1024")
		r.must(master, with(p.pop(1), "attemptId", long[1:]))
		r.expectRefusal(master, putUser(codec.ReqAuthCreateUser, long, "hush"), "1024")
		r.expectRefusal(master, putUser(codec.ReqAuthCreateUser, "user", long), "1024")
		r.expectRefusal(master, putPolicy("root", long, "10.0.0.1"), "1024")
		r.expectRefusal(master, with(putTopic("lite", 1), "attributes", "+message.type=LITE,+lite.topic.expiration="+long), "1024")
		r.expectRefusal(master, group(func(g *body.SubscriptionGroupConfig) {
			g.Attributes = map[string]string{"+priority.factor": strings.Repeat(long[:1024], 256) + "1"}
		}), "262144")
		r.expectRefusal(master, group(func(g *body.SubscriptionGroupConfig) {
			g.SubscriptionDataSet = []*body.SimpleSubscriptionData{{Topic: topic, Expression: strings.Repeat(long, 256)}}
		}), "262144")
	})
}

func TestKeyThatAnybodyCouldAskForIsReplacedOnceUsersAreEnforced(t *testing.T) {
	singleRun(t, majority+preparing, func(r *rig, master *machine) {
		r.must(master, createUser("prepared", "Normal"))
		var given struct{ Secret string }
		ask := request(codec.ReqSyncUsers, &access.SyncHeader{Salt: "salt", Keys: true}, nil)
		ask.Body = []byte("{}")
		sure(0, json.Unmarshal(r.must(master, ask).Body, &given))

		r.settings += guarded
		r.observer = r.newSession(r.observerMachine, "root")
		for _, m := range r.brokers {
			m.kill()
		}
		for _, m := range r.brokers {
			m.start()
		}
		r.awaitService()
		r.awaitSync()
		elapse(time.Second)
		for _, m := range r.brokers {
			r.expectUsers(m, "prepared", "root")
			var keys []struct{ Secret string }
			sure(0, json.Unmarshal(sure(vfs.ReadFile(m.disk, "/store/config/usersKeys")), &keys))
			if given.Secret == "" || keys[0].Secret == given.Secret {
				r.failf("exposed: %v uses the key %q that anybody got", m, given.Secret)
			}
		}
		if answer := r.must(r.awaitMaster(), ask.Clone()); len(answer.Body) > 0 {
			r.failf("exposed: a master that enforces users answers %s", answer.Body)
		}
	})
}

func TestKeyOfASlaveThatEnforcesNothingIsReplaced(t *testing.T) {
	const inner = `innerClientAuthenticationCredentials={"accessKey":"root","secretKey":"hush-root"}` + "\n"
	singleRun(t, majority+guarded, func(r *rig, master *machine) {
		keyOf := func(m *machine) string {
			var keys []struct{ Secret string }
			sure(0, json.Unmarshal(sure(vfs.ReadFile(m.disk, "/store/config/usersKeys")), &keys))
			return keys[0].Secret
		}
		open := r.others(master)[0]
		open.stop()
		r.settings = majority + preparing + inner
		open.start()
		r.settings = majority + guarded
		elapse(3 * time.Second)
		exposed := keyOf(open)
		open.stop()
		if r.must(master, createUser("later", "Super")); keyOf(master) == exposed {
			r.failf("exposed: the master uses the key that a slave gave to anybody")
		}
	})
}
