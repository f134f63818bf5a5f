package bench

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestGRPCWorkloadsAgainstTheEmptyServer(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	printed, stdout := io.Pipe()
	served := make(chan error, 1)
	go func() {
		defer stdout.Close()
		served <- Main(ctx, strings.Fields("grpc empty --endpoint 127.0.0.1:0"), stdout, io.Discard)
	}()
	var addr string
	_, err := fmt.Fscanln(printed, &addr)
	require.NoError(t, err)
	f := func(args, want string) {
		t.Helper()
		var out strings.Builder
		err := Main(ctx, strings.Fields("grpc "+args+" --timeout 1m --endpoint "+addr), &out, io.Discard)
		require.Contains(t, fmt.Sprint(out.String(), err), want)
	}
	f("send --count 100 --duration 1m", "0 failures, 100 messages")
	f("receive --count 100 --duration 1m", "0 failures, 100 messages")
	f("idle --conns 3 --duration 1ms", "3 clients, 0 failures")
	f("send --window 0", "--window: 0 is not in")
	f("send --count 100 --duration 1m -o json", `"failures":0,"messages":100,`)
	f("pull", "the commands are empty, idle, receive, send")
	stop()
	require.NoError(t, <-served)
}
