package broker

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/msgtrace"
	"skylark/internal/testkit/grpcclient"
)

const traceOn = "+trace.enable=true"

// traced lists the records in the trace topic.
func (b *testBroker) traced() (steps []string) {
	for _, m := range b.all(codec.TraceTopic, 0) {
		for r := range msgtrace.Records(string(m.Body)) {
			steps = append(steps, fmt.Sprintln(r.Kind, r.ID, r.Group, r.Client, r.OK))
		}
	}
	return steps
}

// The user may not write the trace topic, and the old master's stop writes what waits.
func TestTraceFollowsAHandover(t *testing.T) {
	old, next := startGRPC(t, aclConf), startGRPC(t, aclConf)
	for _, b := range []*testBroker{old, next} {
		b.createGroup("G", func(*body.SubscriptionGroupConfig) {})
		b.addUser("alice1", "Topic:T Pub,Sub", "Topic:U Pub", "Group:G Sub")
		b.limitTopic("T", 1, traceOn)
		b.limitTopic("U", 1, "+trace.enable=false")
	}
	old.stop()
	old = start(t, withGRPC(t, setup{conf: aclConf + slaveConf, dir: old.s.dir}))
	<-old.cluster.Gate().Forward(next.Addr().String(), time.Hour)
	old.sdk(grpcclient.Options{Topic: "U", Credentials: credentials("alice1")}).send("not traced", nil)
	require.Error(t, errorOf(old.sdk(grpcclient.Options{}).trySend("denied", nil)))
	c := old.sdk(grpcclient.Options{Group: "G", Credentials: credentials("alice1")})
	id := c.send("x", nil).MessageId
	m := c.receive(1, nil)[0]
	c.hide(m, time.Hour) // which is no failure
	require.NoError(t, c.Ack(c.ctx, m))
	require.Error(t, c.Ack(c.ctx, m))
	old.stop()
	next.eventually(func() bool { return len(next.traced()) >= 3 })
	require.Equal(t, []string{fmt.Sprintln("Pub", id, "T", c.ID, true), fmt.Sprintln("SubBefore", id, "G", c.ID, false),
		fmt.Sprintln("SubAfter", id, "G", c.ID, true)}, next.traced())
}

func TestTraceWaitsForTheStoreWithinItsLimit(t *testing.T) {
	if testing.Short() {
		t.Skip("it waits for the trace's period")
	}
	b := startGRPC(t, "")
	b.limitTopic("T", 1, traceOn)
	c, req := b.sdk(inGroupG), &v2.SendMessageRequest{}
	for range 500 {
		m := c.NewMessage([]byte("x"))
		m.SystemProperties.MessageId += strings.Repeat("0", 90)
		req.Messages = append(req.Messages, m)
	}
	b.store.PausePuts(syscall.EAGAIN)
	sent := 0
	for ; b.metric("skylark_trace_dropped_total") == 0; sent += len(req.Messages) {
		require.Error(t, grpcclient.Check(c.API.SendMessage(c.ctx, req)))
		require.Less(t, sent, 40_000)
	}
	b.store.ResumePuts()
	b.eventually(func() bool {
		return b.metric("skylark_trace_records_total")+b.metric("skylark_trace_dropped_total") == float64(sent)
	})
	require.Positive(t, b.metric("skylark_trace_records_total"))
}
