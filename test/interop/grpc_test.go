//go:build interop

package interop

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/freeport"
	"skylark/test/internal/rig"
)

// TestGRPC runs the README's gRPC example, and the Go SDK's scenarios in local and in cluster mode.
func TestGRPC(t *testing.T) {
	if *flagTarget != "skylark" || *flagNamesrv != "" || *flagClients != "" && *flagClients != "go-grpc" {
		t.Skip("it needs a Skylark of its own, and no other -clients than go-grpc")
	}
	w := newWork(t)
	w.settings = "enableLmq=true\nenableMultiDispatch=true\n"
	sys := startSystem(t, w)
	port, err := freeport.Find()
	require.NoError(t, err)
	proxy, err := rig.Start(filepath.Join(w.sub("log"), "proxy.log"), rig.Binary(t), "proxy", "-n", sys.namesrv,
		"bindAddress=127.0.0.1", fmt.Sprint("grpcServerPort=", port), "remotingListenPort=0")
	require.NoError(t, err)
	t.Cleanup(func() { proxy.Kill() })
	require.NoError(t, proxy.AwaitPort(rig.Local(port)))
	modes := map[string]string{"local": sys.grpc, "cluster": rig.Local(port)}
	for mode := range modes {
		prepareProxy(t, sys, mode, "lite", "priority")
	}

	t.Setenv("rocketmq.client.logRoot", w.sub("log"))
	t.Setenv("ENDPOINT", sys.grpc)
	w.execute(t, filepath.Join(w.here, "..", "..", "examples", "grpc"), "go", "run", "-trimpath", ".")
	for mode, endpoint := range modes {
		t.Run(mode, func(t *testing.T) {
			t.Setenv("ENDPOINT", endpoint)
			t.Setenv("PREFIX", mode)
			w.execute(t, filepath.Join(w.here, "go-grpc"), "go", "test", "-trimpath", "-vet=off", "-count=1", "-parallel=8", ".")
		})
	}
	require.NoError(t, proxy.Stop())
	require.NoError(t, sys.stop())
	if t.Failed() {
		sys.showLog()
	}
}
