package operations_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

// Java's client before 5.0 takes any error code for "no offset", and asks for the end, which needs no right to the group.
func TestOldJavaConsumerKeepsItsOffsetWhileItsGroupIsDenied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, ACLConf)
		b.CreateTopic("T", 1, 6)
		b.CreateGroup("g", nil)
		b.SendN("T", 0, 3)
		b.Commit("g", "T", 0, 1)
		u := b.AddUser("u", "Topic:T Sub,Get")
		Permitted(t, u.Call(codec.ReqGetMaxOffset, &codec.GetMaxOffsetRequestHeader{Topic: "T"}, nil))
		query := Request(codec.ReqQueryConsumerOffset,
			&codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T"}, nil)
		query.Language, query.Version = codec.LanguageJava, codec.Version498
		answer := u.Do(query)
		require.Equal(t, codec.RespSuccess, answer.Code, "the client would skip to the end")
		require.Regexp(t, "^unknown: .*no permission", answer.Get("offset"))
	})
}
