package cluster

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
)

func TestTermEndsEachPartOnceInReverseOrder(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		var ended []string
		node, failure := newNode(t, e), errors.New("disk full")
		term := node.newTerm()
		term.atEnd(func() { ended = append(ended, "state") })
		term.ends = append(term.ends, func() error { return failure })
		term.atEnd(func() { ended = append(ended, "mirrors") })

		require.ErrorIs(t, term.close(), failure)
		require.Equal(t, []string{"mirrors"}, ended)
		require.Same(t, term, node.term.Load())

		failure = nil
		require.NoError(t, term.close())
		require.Equal(t, []string{"mirrors", "state"}, ended)
		require.Nil(t, node.term.Load())
	})
}
