package serve

import (
	"context"
	"log/slog"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/config"
	"skylark/internal/testkit/testlog"
)

// What startProcess sets and says.
func TestStartProcess(t *testing.T) {
	t.Setenv("GOGC", "100") // leaves the collector of the test alone
	t.Setenv("GOMEMLIMIT", "off")
	var out testlog.Text
	f := new(flags)
	end, err := f.startProcess(config.NewBrokerSet(), slog.New(slog.NewTextHandler(&out, nil)), 0)
	require.NoError(t, err)
	end()
	require.Contains(t, out.String(), `msg="go runtime" gogc="GOGC=100"`)
	require.Contains(t, out.String(), `msg="go runtime, whole run" gcCycles=`)
	f.pprof = "0.0.0.0:1"
	_, err = f.startProcess(config.NewBrokerSet(), slog.Default(), 0)
	require.ErrorIs(t, err, errUsage)
}

// A signal that comes while a server starts stops it cleanly as soon as it has.
func TestSignalWhileStarting(t *testing.T) {
	t.Setenv("GOGC", "100")
	t.Setenv("GOMEMLIMIT", "off")
	f := new(flags)
	end, err := f.startProcess(config.NewBrokerSet(), slog.Default(), 0)
	require.NoError(t, err)
	defer end()
	require.NoError(t, syscall.Kill(os.Getpid(), syscall.SIGTERM))
	stopped := false
	require.NoError(t, f.serve(slog.Default(), nil, func(context.Context) error { stopped = true; return nil }))
	require.True(t, stopped)
}

func TestSecondSignalEndsTheDrain(t *testing.T) {
	signals := make(chan os.Signal, 1)
	f := &flags{signals: signals, hurry: make(chan struct{})}
	var ended error
	f.leave = func(ctx context.Context) {
		f.hurry <- struct{}{}
		<-ctx.Done()
		ended = ctx.Err()
	}
	signals <- syscall.SIGTERM
	require.ErrorIs(t, f.serve(slog.Default(), nil, func(context.Context) error { return ended }), context.Canceled)
}
