package controller

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/vfs"
)

func TestAddedLeaderThatHearsNoBrokerResigns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, "")
		s.pair()
		unknown := &site{t: t, net: s.net, log: s.log, disks: []*vfs.MemFS{nil, vfs.NewMem()}, members: make([]*Controller, 2)}
		unknown.start(1)
		defer unknown.stop(1)
		code(t, codec.RespSuccess, s.call(0, codec.ReqControllerMembers, nil,
			&body.ControllerMemberChange{Add: "n1", Address: address(1)}))
		time.Sleep(3 * time.Second)
		s.members[0].loop.post(s.members[0].loop.node.Resign)
		s.eventually("the new member leads", unknown.members[1].Leading)
		time.Sleep(3 * startGrace)
		require.True(t, s.members[0].Leading())
		require.EqualValues(t, 1, *s.info("b").MasterEpoch)
	})
}
