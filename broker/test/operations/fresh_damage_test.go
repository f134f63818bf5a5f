package operations_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

func TestResendWaitsForADamagedDeadLetter(t *testing.T) {
	for _, params := range []string{"group=g", "group=g toTopic=true"} {
		twoBrokers(t, "scrubBytesPerSecond=0\n", func(f *fleet) {
			f.killPopped("T", "first")
			f.killPopped("T", "m")
			startReplica := f.a.AbsentReplica()
			f.a.Damage(f.a.All(codec.DLQTopic("g"), 0)[1], InBody)
			f.fails("dlq resend", params, "cannot read offset 1")
			startReplica()
			f.must("dlq resend", params)
			require.Equal(f, []string{"first", "m"}, f.popAll("T"))
		})
	}
}

func TestRetireWaitsForADamagedWaitingMessage(t *testing.T) {
	for queue, props := range map[string]string{codec.TimerTopic: "TIMER_DELAY_SEC\x01180", codec.ScheduleTopic: "DELAY\x017"} {
		twoBrokers(t, "scrubBytesPerSecond=0\n", func(f *fleet) {
			f.must("broker join", "name=broker-b grace=0s")
			f.a.MustSend("T", 0, Uniq("id\x02")+props, "m")
			Elapse(time.Second)
			startReplica := f.a.AbsentReplica()
			f.a.Damage(f.a.All(queue, int(f.a.Store().Queues(queue)[0]))[0], InBody)
			f.fails("broker retire", "name=broker-a grace=0s wait=3s", "cannot be read")
			startReplica()
			require.Empty(f, f.must("broker retire", "name=broker-a wait=1m").Remains)
			Elapse(3 * time.Minute)
			require.Equal(f, []string{"m"}, Texts(f.b.All("T", 0)))
		})
	}
}
