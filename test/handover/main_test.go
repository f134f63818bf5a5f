//go:build interop

package handover

import (
	"flag"
	"strconv"
	"testing"

	"go.uber.org/goleak"

	"skylark/client"
	"skylark/test/internal/rig"
)

var (
	flagPort = flag.Int("port", 18000, "port of the name server; brokers take up to 500 above")
	flagKeep = flag.String("keep", "", "directory for the stores and logs; they stay there")
)

// scenariosAtATime bounds the Java brokers that run at a time, with 256 MiB of heap each.
const scenariosAtATime = 5

func TestMain(m *testing.M) {
	flag.Parse()
	if err := flag.Set("test.parallel", strconv.Itoa(scenariosAtATime)); err != nil {
		panic(err)
	}
	rig.QuickJVMs()
	goleak.VerifyTestMain(m)
}

func namesrvAddr() string { return rig.Local(*flagPort) }

// startNamesrv runs Skylark's name server for the whole test.
func startNamesrv(t *testing.T) {
	rig.New(t, client.Options{}).Start(rig.Server{Role: "namesrv", Dir: rig.Scratch(t, *flagKeep), Port: *flagPort})
}
