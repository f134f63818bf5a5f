// Package migratetool is the command `skylark migrate`: it prepares the takeover of a Java broker.
package migratetool

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"

	"skylark/config"
	"skylark/internal/tool/clientflags"
)

// Exit codes.
const (
	exitReady    = 0
	exitNotReady = 1
	exitUsage    = 2
	exitFailed   = 3
)

const usage = `usage: skylark migrate check|export -c broker.conf [flags]

Run it on the Java broker's machine, as its user and with its JAVA_OPT_EXT.

  check    list what carries over and what needs a step first; writes nothing
  export   save the topics, groups and offsets that a running broker keeps in RocksDB as JSON files in its store

Exit codes: 0 ready or done, 1 a step is needed, 2 wrong usage, 3 the command could not run.
"skylark migrate COMMAND -h" lists the flags.
`

// command is one run.
type command struct {
	stdout           io.Writer
	configFile, addr string
	json             bool
	security         *clientflags.Flags
}

// Main runs the command and returns its exit code.
func Main(args []string, stdout, stderr io.Writer) int {
	if len(args) == 0 || args[0] != "check" && args[0] != "export" {
		fmt.Fprint(stderr, usage)
		if len(args) > 0 && slices.Contains([]string{"-h", "--help", "help"}, args[0]) {
			return exitReady
		}
		return exitUsage
	}
	c, flags := &command{stdout: stdout}, flag.NewFlagSet("skylark migrate "+args[0], flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.StringVar(&c.configFile, "c", "", "the Java broker's configuration `file`")
	run := c.check
	if args[0] == "check" {
		flags.BoolVar(&c.json, "json", false, "print JSON")
	} else {
		flags.StringVar(&c.addr, "b", "", "the broker's `host:port`, if it is not listenPort on this machine")
		run, c.security = c.export, clientflags.Add(flags)
	}
	switch err := flags.Parse(args[1:]); {
	case errors.Is(err, flag.ErrHelp):
		return exitReady
	case err != nil:
		return exitUsage
	case c.configFile == "" || flags.NArg() > 0:
		fmt.Fprintf(stderr, "%s: want -c FILE and no arguments\n", flags.Name())
		return exitUsage
	}
	switch err := run(); {
	case errors.Is(err, errNotReady):
		return exitNotReady
	case err != nil:
		fmt.Fprintf(stderr, "%s: %v\n", flags.Name(), err)
		return exitFailed
	}
	return exitReady
}

// load reads the settings as a broker would.
func (c *command) load() (*config.Set, []config.Problem, error) {
	file, err := config.LoadFile(c.configFile)
	if err != nil {
		return nil, nil, err
	}
	set := config.NewBrokerSet()
	warnings, err := set.LoadSources(config.Sources{File: file, Getenv: os.Getenv})
	return set, warnings, err
}
