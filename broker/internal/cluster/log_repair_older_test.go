package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/protocol"
	"skylark/internal/vfs"
)

// Releases 0.2.0 and 0.3.0 refuse with QUERY_NOT_FOUND whatever the reason. These are their remarks.
func TestErrorOfAnOlderMemberIsNoAnswer(t *testing.T) {
	f := func(remark string, want bool) {
		require.Equal(t, want, isAnswer(&codec.Command{Code: codec.RespQueryNotFound, Remark: remark}), remark)
	}
	f("broker: the log has nothing at 7", true)
	f(`broker: the range has the epochs "" here, not "1-0"`, true)
	f("open /broker: the log has nothing at 7: input/output error", false)
	f(vfs.ErrFault.Error()+" (address 0x7f00)", false)
	f("broker: the slave has not compared its log with the master's", false)
}

func TestMemberThatLacksARangeAnswers(t *testing.T) {
	runGroup(t, func(g *testGroup) {
		m := g.elect(elected)[0]
		end := g.mustSend(m, "body").EndOffset
		for _, h := range []ReadLogHeader{{PhyOffset: end + 1<<20, Epochs: "1-0"}, {Epochs: "2-0"}} {
			h.Group, h.Size = ownGroup, 1
			req := codec.NewRequest(codec.ReqReadCommitLog)
			codec.EncodeHeader(req, &h)
			resp := m.serveReadLog(req)
			require.EqualValues(g, codec.RespQueryNotFound, resp.Code)
			require.EqualValues(g, "lacksRange", resp.Get(protocol.CauseField))
			resp.Remark = "other words"
			require.True(g, isAnswer(resp))
		}
	})
}
