package networks

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzParse(f *testing.F) {
	f.Add(" outside = a:1 ;;vpn=[::1]:2;")
	f.Add("a=1,b=2")
	f.Fuzz(func(t *testing.T, list string) {
		values, again := Of(list), ""
		for name, value := range values {
			require.Regexp(t, `^[a-z0-9-]{1,32}$`, name)
			again += name + "=" + value + ";"
		}
		require.LessOrEqual(t, len(values), maxNetworks)
		require.Equal(t, values, Of(again))
	})
}
