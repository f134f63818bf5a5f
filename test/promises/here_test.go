//go:build !release_843649d && !release_e9cae72 && !release_0baa829

package promises

import (
	"fmt"
	"io"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	_ "skylark/bench/suite" // sets cmdline.Bench and cmdline.BenchSuite
	"skylark/internal/cmdline"
	"skylark/tool"
)

func init() { runHere = runMain }

// runMain does what the binary's main does, with a pipe in place of the standard output and the standard error.
func runMain(t *testing.T, argv []string) (string, error) {
	r, w, err := os.Pipe()
	require.NoError(t, err)
	defer r.Close()
	printed := make(chan []byte)
	go func() {
		data, _ := io.ReadAll(r) // a help that is cut short lacks flags
		printed <- data
	}()
	stdout, stderr := os.Stdout, os.Stderr
	os.Stdout, os.Stderr = w, w
	bench := cmdline.Bench()
	bench.AddCommand(cmdline.BenchSuite())
	code := tool.Main(argv, bench)
	os.Stdout, os.Stderr = stdout, stderr
	require.NoError(t, w.Close())
	if code != 0 {
		err = fmt.Errorf("exit status %d", code)
	}
	return string(<-printed), err
}
