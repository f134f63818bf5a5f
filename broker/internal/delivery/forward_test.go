package delivery

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/local"
	"skylark/codec"
	"skylark/config"
	"skylark/internal/shared/storeconf"
	"skylark/internal/vfs"
	"skylark/store"
)

// Without enableRemoteEscape, a due message waits for the master.
func TestActingMasterWithoutEscape(t *testing.T) {
	set := config.NewBrokerSet()
	set.Override("mappedFileSizeCommitLog", "65536")
	o := storeconf.Options(set.Store())
	o.FS = vfs.NewMem()
	st, err := store.Open(o)
	require.NoError(t, err)
	defer st.Close()
	st.Follow()
	self := local.New(set, st, 0)
	self.Acting.Store(true)
	e := escapeStore{engineStore{st, New(Options{Config: set, Store: st, Self: self})}}
	put := e.Append(&codec.Message{Topic: "T", Body: []byte("x")})
	require.ErrorIs(t, put.Err, errEscapeOff)
	require.Zero(t, st.MaxPhyOffset())
}
