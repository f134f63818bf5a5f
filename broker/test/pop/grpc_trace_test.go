package pop_test

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/shared/msgtrace"
	"skylark/internal/testkit/grpcclient"
)

const traceOn = "+trace.enable=true"

// traced lists the records in the trace topic.
func traced(b *Instance) (steps []string) {
	for _, m := range b.All(codec.TraceTopic, 0) {
		for r := range msgtrace.Records(string(m.Body)) {
			steps = append(steps, fmt.Sprintln(r.Kind, r.ID, r.Group, r.Client, r.OK))
		}
	}
	return steps
}

// The user may not write the trace topic, and the old master's stop writes what waits.
func TestTraceFollowsAHandover(t *testing.T) {
	old, next := StartGRPC(t, ACLConf), StartGRPC(t, ACLConf)
	for _, b := range []*Instance{old, next} {
		b.CreateGroup("G", nil)
		b.AddUser("alice1", "Topic:T Pub,Sub", "Topic:U Pub", "Group:G Sub")
		b.LimitTopic("T", 1, traceOn)
		b.LimitTopic("U", 1, "+trace.enable=false")
	}
	old.Stop()
	old = Start(t, WithGRPC(t, Setup{Conf: ACLConf + SlaveConf, Dir: old.Setup.Dir}))
	<-old.Cluster.Gate().Forward(next.Addr().String(), time.Hour)
	old.SDK(grpcclient.Options{Topic: "U", Credentials: Credentials("alice1")}).Send("not traced", nil)
	require.Error(t, ErrorOf(old.SDK(grpcclient.Options{}).TrySend("denied", nil)))
	c := old.SDK(grpcclient.Options{Group: "G", Credentials: Credentials("alice1")})
	id := c.Send("x", nil).MessageId
	m := c.Receive(1, nil)[0]
	c.Hide(m, time.Hour) // which is no failure
	require.NoError(t, c.Client.Ack(c.Ctx, m))
	require.Error(t, c.Client.Ack(c.Ctx, m))
	old.Stop()
	next.Eventually(func() bool { return len(traced(next)) >= 3 })
	require.Equal(t, []string{fmt.Sprintln("Pub", id, "T", c.ID, true), fmt.Sprintln("SubBefore", id, "G", c.ID, false),
		fmt.Sprintln("SubAfter", id, "G", c.ID, true)}, traced(next))
}

func TestTraceWaitsForTheStoreWithinItsLimit(t *testing.T) {
	if testing.Short() {
		t.Skip("it waits for the trace's period")
	}
	b := StartGRPC(t, "")
	b.LimitTopic("T", 1, traceOn)
	c, req := b.SDK(InGroupG), &v2.SendMessageRequest{}
	for range 500 {
		m := c.NewMessage([]byte("x"))
		m.SystemProperties.MessageId += strings.Repeat("0", 90)
		req.Messages = append(req.Messages, m)
	}
	b.Store().PausePuts(syscall.EAGAIN)
	sent := 0
	for ; b.Metric("skylark_trace_dropped_total") == 0; sent += len(req.Messages) {
		require.Error(t, grpcclient.Check(c.API.SendMessage(c.Ctx, req)))
		require.Less(t, sent, 40_000)
	}
	b.Store().ResumePuts()
	b.Eventually(func() bool {
		return b.Metric("skylark_trace_records_total")+b.Metric("skylark_trace_dropped_total") == float64(sent)
	})
	require.Positive(t, b.Metric("skylark_trace_records_total"))
}
