package pop

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/store"
)

// queuelessStore has no queue. err is why one may yet go on behind its archive.
type queuelessStore struct {
	Store
	err error
}

func (s queuelessStore) Get(_ *store.GetRequest, res *store.GetResult) {
	res.Status, res.Err = store.GetNoMatchedLogicQueue, s.err
}

func TestMessageOfAnUnnumberedQueueIsNotGone(t *testing.T) {
	for _, want := range []error{errors.New("the tier is down"), nil} {
		s := &Service{o: Options{Store: queuelessStore{err: want}}}
		_, err := s.originalByGet(&CheckPoint{Topic: "T"}, 0)
		require.Equal(t, want, err)
	}
}
