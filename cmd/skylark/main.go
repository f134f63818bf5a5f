// Skylark is a message broker that takes the place of Apache RocketMQ. `skylark help` lists its servers and tools.
package main

import (
	"os"

	_ "skylark/bench/suite" // with package bench, sets cmdline.Bench and cmdline.BenchSuite
	"skylark/internal/cmdline"
	"skylark/tool"
)

func main() {
	bench := cmdline.Bench()
	bench.AddCommand(cmdline.BenchSuite())
	os.Exit(tool.Main(os.Args, bench))
}
