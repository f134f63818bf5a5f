package msgprop

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
)

func TestFitDropsNoMoreThanItMust(t *testing.T) {
	const cluster, region = "CLUSTER\x01c\x02", "MSG_REGION\x01r\x02"
	own := "k\x01" + strings.Repeat("v", codec.MaxPropertiesBytes-len(region)-3) + "\x02"
	props := []byte(cluster + region + own)
	got, fits := Fit(props)
	require.True(t, fits)
	require.Equal(t, region+own, string(got))
	require.Equal(t, cluster+region+own, string(props))
	_, fits = Fit([]byte(own + "RETRY_TOPIC\x01Topic\x02"))
	require.False(t, fits)
}

func TestDeadLetterStartsWithoutFailures(t *testing.T) {
	require.EqualValues(t, 3, Failures(&codec.Record{Topic: []byte("%RETRY%g"), ReconsumeTimes: 3}))
	require.EqualValues(t, 0, Failures(&codec.Record{Topic: []byte("%DLQ%g"), ReconsumeTimes: 3}))
}
