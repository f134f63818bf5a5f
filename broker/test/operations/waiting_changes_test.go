package operations_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

func TestRetirePassesNothingToARecreatedTopic(t *testing.T) {
	for _, props := range []string{"DELAY\x016\x02", "TIMER_DELAY_SEC\x01120\x02"} {
		twoBrokers(t, "", func(f *fleet) {
			f.joinOver(func() bool { return true })
			for i := range 200 {
				f.a.MustSend("T", 0, props, fmt.Sprint(i))
			}
			f.fails("broker retire", "name=broker-a grace=0s wait=1s", "not finished")
			require.NotEmpty(f, f.b.All(codec.TimerTopic, 0))
			f.a.RecreateTopic("T")
			Elapse(lossyLatency) // for the message that is on its way
			f.b.RecreateTopic("T")
			f.must("broker retire", "name=broker-a")
			Elapse(3 * time.Minute)
			require.Empty(f, Texts(f.b.All("T", 0)))
		})
	}
}
