package httpserver

import (
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// place is a connection that holds one of the listener's places until it is closed.
type place struct {
	net.Conn
	taken  *int
	closed bool
}

func (p *place) Close() error {
	if !p.closed {
		p.closed = true
		*p.taken--
	}
	return nil
}

// The server reports a state late: a connection may have been closed since, by either side.
func TestAPlaceStaysFreeWhateverTheOrderOfStates(t *testing.T) {
	var cs connections
	var unreported []*place
	random, taken := rand.New(rand.NewPCG(1, 0)), 0
	for step := range 20_000 {
		i := len(unreported) - 1 - random.IntN(3)
		switch n := random.IntN(10); {
		case i < 0 || n < 3 && len(unreported) < 2*maxConnections-1:
			p := &place{taken: &taken}
			taken, unreported = taken+1, append(unreported, p)
			cs.changed(p, http.StateNew)
			require.False(t, p.closed, "step %d closes the newcomer", step)
		case n < 8:
			cs.changed(unreported[i], http.StateActive)
		case n == 8 && step%8 == 0:
			require.NoError(t, unreported[i].Close())
		default:
			if i = slices.IndexFunc(unreported, func(p *place) bool { return p.closed }); i >= 0 {
				cs.changed(unreported[i], http.StateClosed)
				unreported = slices.Delete(unreported, i, i+1)
			}
		}
		require.Less(t, taken, maxConnections, "step %d", step)
	}
}
