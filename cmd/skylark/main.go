// Skylark is a message broker that takes the place of Apache RocketMQ. `skylark help` lists its servers and tools.
package main

import (
	"os"

	"golang.org/x/term"

	_ "skylark/bench/suite" // with package bench, sets cmdline.Bench and cmdline.BenchSuite
	"skylark/internal/tool"
	"skylark/internal/tool/cli"
	"skylark/internal/tool/cmdline"
)

func main() {
	bench := cmdline.Bench()
	bench.AddCommand(cmdline.BenchSuite())
	terminal := cli.Terminal{In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Interactive: term.IsTerminal(int(os.Stdin.Fd()))}
	os.Exit(tool.Main(os.Args, terminal, bench))
}
