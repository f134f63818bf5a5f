package delivery_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/broker/transaction"
	"skylark/codec"
)

func TestOnlyACommitOfTheOwnerDelivers(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		end := func(group string, commit bool) error {
			m := &codec.Message{Topic: "T", Body: []byte("m"), BornTimestamp: e.Clock.Millis(),
				Properties: []byte("TRAN_MSG\x01true\x02PGROUP\x01owner\x02")}
			transaction.Rewrite(m)
			put := e.Store.Append(m)
			e.Delivery.Engines().Transactions.Prepared(m, "T", &put)
			_, err := e.Delivery.EndTransaction(&transaction.End{Group: []byte(group), QueueOffset: put.QueueOffset,
				PhyOffset: put.PhyOffset, Commit: commit}, servicetest.Remote)
			return err
		}
		require.NoError(t, end("owner", false))
		servicetest.Refused(t, codec.RespSystemError, end("other", true))
		require.Zero(t, e.Count("T", 0))
		require.NoError(t, end("owner", true))
		require.Equal(t, 1, e.Count("T", 0))
	})
}

func TestResumeRefusesOrdinaryMessages(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		_, err := e.Delivery.ResumeTransaction(string(codec.AppendOffsetMsgID(nil, e.Self.StoreHost(), e.Put("m").PhyOffset)))
		servicetest.Refused(t, codec.RespSystemError, err)
		require.Zero(t, e.Count(codec.HalfTopic, 0))
	})
}
