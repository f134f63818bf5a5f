package acl

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec/body"
)

// No pattern panics when it is parsed or matched.
func FuzzAddresses(f *testing.F) {
	f.Add("192.168.1-3.*", []byte{192, 168, 2, 1})
	f.Add("1::{a,b}", make([]byte, 16))
	f.Fuzz(func(t *testing.T, text string, ip []byte) {
		list, err := ParseAddresses(text)
		addr, _ := netip.AddrFromSlice(ip)
		require.False(t, list.Contains(addr) && err != nil)
	})
}

// Policies that Merge accepts stay the same when they are merged again, and can be compiled.
func FuzzPolicies(f *testing.F) {
	f.Add([]byte(`[{"policyType":"Custom","entries":[{"resource":"Topic:a*","actions":["Pub"],"sourceIps":["10.0.0.0/8"],` +
		`"decision":"Allow"}]}]`))
	f.Fuzz(func(t *testing.T, data []byte) {
		var given []*body.ACLPolicy
		if body.Decode(data, &given) != nil {
			return
		}
		if merged, err := Merge(nil, given); err == nil {
			again, err := Merge(nil, merged)
			require.NoError(t, err)
			require.Equal(t, merged, again)
			Compile(merged).Decide(Topic, "a", Pub, netip.IPv6Loopback())
		}
	})
}
