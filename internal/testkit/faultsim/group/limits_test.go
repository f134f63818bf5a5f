package group

import (
	"strings"
	"testing"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/rate"
	"skylark/internal/shared/insight"
)

func limitTopic(perSecond string) *codec.Command {
	req := putTopic(topic, queues)
	req.Set("attributes", "+"+rate.SendRate+"="+perSecond)
	return req
}

func limitGroup(name, perSecond string) *codec.Command {
	g := body.NewSubscriptionGroupConfig(name)
	g.Attributes = map[string]string{"+" + rate.ReceiveRate: perSecond}
	return request(codec.ReqUpdateAndCreateSubscriptionGroup, nil, g)
}

// setLimits sets the rate of the producer and of each consumer.
func (w *world) setLimits(master *machine, perSecond string) {
	w.must(master, limitTopic(perSecond))
	for _, group := range []string{consumers, pullGroup, orderlyPops.group} {
		w.must(master, limitGroup(group, perSecond))
	}
}

func TestLimitsHoldAfterAFailover(t *testing.T) {
	singleRun(t, majority+guarded, func(r *rig, master *machine) {
		r.fill(master, plain, 5)
		r.must(master, limitTopic("1"))
		r.must(master, limitGroup(pullGroup, "2"))
		header := &codec.UserRequestHeader{Username: "ann"}
		r.must(master, request(codec.ReqAuthCreateUser, header, &insight.User{UserInfo: body.UserInfo{Password: "hush"},
			Attributes: map[string]string{rate.SendBytes: "777"}}))
		master = r.failOver(master)

		r.fill(master, plain, 1)
		r.expectRefusal(master, sendBatch([]*outgoing{r.newMessage(batch, topic, 0)}, false), rate.SendRate)
		if n := len(r.deliveries(r.must(master, pull(pullGroup, at(0))))); n != 2 {
			r.failf("a pull got %d messages, want 2", n)
		}
		if n := len(r.readQueue(master, consumers, at(0))); n != 6 {
			r.failf("the queue has %d messages, want 6", n)
		}
		if user := string(r.must(master, request(codec.ReqAuthGetUser, header, nil)).Body); !strings.Contains(user, "777") {
			r.failf("the user has lost its limit: %s", user)
		}
	})
}
