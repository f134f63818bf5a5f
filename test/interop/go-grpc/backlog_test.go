package sdk

import (
	"os"
	"strconv"
	"testing"
	"time"
)

// TestBacklog takes 8 messages that wait at one of two brokers. The receipt of each must work whichever broker was asked.
func TestBacklog(t *testing.T) {
	if os.Getenv("TWO_BROKERS") == "" {
		t.Skip("it needs two brokers")
	}
	s := begin(t, "backlog")
	c := s.simple("*")
	for i := range 8 {
		got, err := c.Receive(t.Context(), 1, time.Minute)
		s.must(err)
		if len(got) != 1 || string(got[0].GetBody()) != strconv.Itoa(i) {
			t.Fatalf("receive %d gave %v", i, got)
		}
		s.must(c.ChangeInvisibleDuration(got[0], time.Hour))
		s.must(c.Ack(t.Context(), got[0]))
	}
}
