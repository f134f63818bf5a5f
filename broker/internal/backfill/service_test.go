package backfill

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/codec"
)

type namedGroup struct{ Group }

func (namedGroup) Name() string { return "g" }

func TestOnlySegmentsOfTheGroupAreRead(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		svc := New(Options{Config: e.Config, Clock: e.Clock, Log: e.Log, Store: e.Store, Topics: e.Topics, Group: namedGroup{}})
		defer svc.Close()
		for h, want := range map[ReadHeader]int{
			{Group: "other", Segment: "s", Size: 1}:                codec.RespNoPermission,
			{Group: "g", Segment: "s"}:                             codec.RespInvalidParameter,
			{Group: "g", Segment: "s", Size: chunkBytes + 1}:       codec.RespInvalidParameter,
			{Group: "g", Segment: "../config/users.json", Size: 1}: codec.RespQueryNotFound,
		} {
			_, err := svc.ServeRead(&h)
			servicetest.Refused(t, want, err)
		}
		_, _, err := svc.ServeList(&ListHeader{Group: "other", Tables: true})
		servicetest.Refused(t, codec.RespNoPermission, err)
	})
}

func TestLateLogLacksTheSnapshotAndThenTheArchive(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		svc := New(Options{Config: e.Config, Clock: e.Clock, Log: e.Log, Store: e.Store, Topics: e.Topics, Group: namedGroup{}})
		defer svc.Close()
		require.NoError(t, svc.Lacks())
		require.NoError(t, svc.fill.LogBegins(1<<20))
		require.NoError(t, svc.fill.QueueEndsKnown(1<<20-1))
		require.ErrorIs(t, svc.Lacks(), errNoSnapshot, "those ends are older than the log")
		require.NoError(t, svc.fill.QueueEndsKnown(1<<20))
		require.ErrorContains(t, svc.Lacks(), "archived messages")
		earlier := svc.fill.Gap()
		require.NoError(t, svc.fill.LogBegins(2<<20))
		require.NoError(t, svc.fill.Close(earlier))
		require.ErrorIs(t, svc.Lacks(), errNoSnapshot)
		require.NoError(t, svc.AcceptGap())
		require.NoError(t, svc.Lacks())
	})
}
