package clients_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/clients"
	"skylark/broker/internal/servicetest"
)

func TestSeekOutlastsManyQueriesForEnds(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		c := e.Connect()
		clients.NoteFirstOffset(c, "T", 0)
		clients.NoteEnd(c, "T", 0, 9)
		for id := range int32(50_000) {
			clients.NoteEnd(c, "U", id, 9)
		}
		_, unplaced := clients.SessionOf(c).Starts.Load().Unplaced("g", "T", 0, 3, 1)
		require.False(t, unplaced)
	})
}

func TestNewGroupBeginsEachOfManyQueues(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		c := e.Connect()
		for id := range int32(3000) {
			clients.NoteNoOffset(c, "g", "T", id)
			clients.NoteEnd(c, "T", id, 9)
		}
		for id := range int32(3000) {
			begins, atEnd := clients.SessionOf(c).Starts.Load().BeginsGroup("g", "T", id, 9)
			require.True(t, begins && atEnd, "queue %d", id)
		}
	})
}
