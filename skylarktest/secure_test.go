package skylarktest

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/bench"
	"skylark/client"
)

func TestCredentialsAndTLS(t *testing.T) {
	user := client.Credentials{AccessKey: "tester", SecretKey: `a "quoted" \ pässword`}
	sys := Start(t, WithCredentials(user.AccessKey, user.SecretKey), WithTLS())
	ask := func(o client.Options) error {
		c := client.New(o)
		defer c.Close()
		_, err := c.RuntimeInfo(t.Context(), sys.BrokerAddr())
		return err
	}
	require.NoError(t, ask(client.Options{Credentials: user, TLS: sys.TLSConfig()}))
	require.Error(t, ask(client.Options{Credentials: user}))
	require.Error(t, ask(client.Options{TLS: sys.TLSConfig()}))

	for _, load := range []string{"produce", "produce -mode oneway -serialize rocketmq", "consume", "pop"} {
		var report strings.Builder
		args := append(strings.Fields(load), "-n", sys.NamesrvAddr(), "-count", "100", "-json", "-", "-timeout", "30s",
			"-access-key", user.AccessKey, "-secret-key", user.SecretKey, "-tls-ca", sys.CAFile())
		require.NoError(t, bench.Main(t.Context(), args, &report, io.Discard), load)
		require.Regexp(t, `"failed_messages":\s*0`, report.String(), load)
		require.NotContains(t, report.String(), "quoted")
	}
}
