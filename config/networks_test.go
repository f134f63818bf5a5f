package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNetworkListsAreChecked(t *testing.T) {
	f := func(set *Set, key, value, want string) {
		t.Helper()
		_, err := set.Apply(map[string]string{key: value}, nil)
		require.ErrorContains(t, err, key)
		require.ErrorContains(t, err, want)
	}
	b, ns, largest := NewBrokerSet(), NewNamesrvSet(), ""
	for i := range 16 {
		largest += fmt.Sprintf("%032d=%s:65535;", i, strings.Repeat("h", 253))
	}
	for _, list := range []string{largest, "out=[::1]:1"} {
		_, err := b.Apply(map[string]string{"networkAddrs": list, "masterAddrs": "default=m:1"}, nil)
		require.NoError(t, err)
		require.Equal(t, list, b.Own().NetworkAddrs)
	}
	f(b, "networkAddrs", largest+"x=h:1", "at most 16 networks")
	f(b, "networkAddrs", "a="+strings.Repeat("h", 259)+":1", "at most 260 bytes")
	f(b, "networkAddrs", "h:1", "is not network=value")
	f(b, "networkAddrs", "a=h:1,b=h:2", "semicolon")
	f(b, "networkAddrs", "oUt=h:1", "want 1 to 32 of a-z")
	f(b, "networkAddrs", "a=h:1;a=h:2", "twice")
	f(b, "networkAddrs", "a=h:-1", "1 to 65535")
	f(b, "networkAddrs", "a=0.0.0.0:1", "can dial")
	f(b, "networkAddrs", "default=h:1", "advertiseAddr")
	f(b, "masterAddrs", "uot=m:1", "lacks uot")
	f(b, "masterAddrs", "out=[::1]:1", "other than this replica's own")
	f(ns, "networkPorts", "a=65536", "1 to 65535")
	f(ns, "networkPorts", "a=9876", "is listenPort")
	f(ns, "networkPorts", "a=1;b=1", "another network")
	f(ns, "networkPorts", "default=1", "is listenPort")
}
