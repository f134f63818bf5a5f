package remoting

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/access"
	"skylark/internal/shared/insight"
	"skylark/internal/shared/reqtable"
)

func TestAuditLogGetsNoSecrets(t *testing.T) {
	row, cmd := &reqtable.Row{Action: reqtable.Update}, &codec.Command{Body: []byte("b=hush\na=hush")}
	require.Equal(t, "a,b", describe(cmd, row, nil))
	require.Equal(t, "User:u type= status= newPassword=true",
		describe(cmd, row, &insight.User{UserInfo: body.UserInfo{Username: "u", Password: "hush"}}))
	account := &codec.CreateAccessConfigRequestHeader{AccessKey: "alice", SecretKey: "hush"}
	text := describe(cmd, row, account)
	require.Contains(t, text, "alice")
	require.NotContains(t, text, "hush")
	require.Equal(t, "hush", account.SecretKey)
}

func TestEveryNameInARequestNeedsARight(t *testing.T) {
	row := &reqtable.Row{Resource: reqtable.Topic, Action: reqtable.Delete}
	for args, want := range map[any][]access.Target{
		&body.DeleteTopicListRequestBody{TopicList: []string{"T", "U"}}: {access.OfTopic("T"), access.OfTopic("U")},
		&body.DeleteTopicListRequestBody{}:                              {{Kinds: reqtable.Topic}},
		&codec.CloneGroupOffsetRequestHeader{Topic: "T", SrcGroup: "from", DestGroup: "to"}: {
			access.OfBoth("T", "from"), access.OfGroup("to")},
		"arguments of an unknown type": nil,
	} {
		targets, known := targetsOf(row, args)
		require.Equal(t, want, targets)
		require.Equal(t, want != nil, known)
	}
}

func TestTagKeepsANegativeOpaqueApartFromTheCode(t *testing.T) {
	tag := tagOf(&codec.Command{Code: codec.ReqBatchAckMessage, Type: 1, Opaque: -2})
	typ, opaque := splitTag(tag)
	require.Equal(t, []int{codec.ReqBatchAckMessage, 1, -2}, []int{codeOfTag(tag), int(typ), int(opaque)})
}
