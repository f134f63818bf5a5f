package controller

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/clock"
	"skylark/reactor"
	"skylark/reactor/mem"
)

func TestRenamedSoleControllerIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, "")
		s.stop(s.leader())
		s.more = "controllerDLegerSelfId=x\ncontrollerDLegerPeers=x-" + address(0)
		_, err := NewStepper(StepperOptions{Options: Options{Config: s.config(0), FS: s.disks[0], Log: s.log}})
		require.ErrorContains(t, err, "/c/skylark-n0")
		require.False(t, exists(s.disks[0], "/c/skylark-x"))
		require.NoError(t, s.disks[0].MkdirAll("/c/skylark-x"))
		s.start(0)
	})
}

func TestClockStepsCauseNoElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, wall := newSite(t, 1, ""), clock.NewStepped(clock.System)
		s.stop(0)
		c, err := New(Options{Config: s.config(0), FS: s.disks[0], Clock: wall, Dialer: s.dialer(), Log: s.log,
			NewEngine: func(eo reactor.Options) reactor.Engine { return mem.NewOn(s.net, eo) }})
		require.NoError(t, err)
		require.NoError(t, c.Start())
		s.members[0] = c
		master, _ := s.pair()
		master.silent()
		require.NoError(t, master.client.Close())
		master.client = nil
		wall.Step(time.Hour)
		time.Sleep(closeGrace / 2)
		require.EqualValues(t, 1, *s.info("b").MasterEpoch)
		wall.Step(-2 * time.Hour)
		s.eventually("the dead master is replaced", func() bool { return *s.info("b").MasterEpoch == 2 })
		status := content[body.KVTable](t, s.call(0, codec.ReqGetBrokerRuntimeInfo, nil, nil))
		require.NotContains(t, status.Table["runtimeMillis"], "-")
	})
}
