// Package migratetool is the command `skylark migrate`: it prepares the takeover of a Java broker.
package migratetool

import (
	"errors"
	"io"
	"os"

	"github.com/spf13/cobra"

	"skylark/config"
	"skylark/internal/cmdline"
	"skylark/internal/cmdline/clientflags"
)

// Exit codes.
const exitNotReady, exitFailed = 1, 3

// command is one run.
type command struct {
	stdout           io.Writer
	configFile, addr string
	json             bool
	security         *clientflags.Flags
}

// Command returns `skylark migrate`.
func Command() *cobra.Command {
	c := &command{}
	check := c.newVerb("check", "List what carries over and what needs a step first; writes nothing", c.check)
	cmdline.JSONSwitch(check, &c.json)
	export := c.newVerb("export", "Save the RocksDB tables of a running broker as JSON files in its store", c.export)
	export.Flags().StringVarP(&c.addr, "broker", "b", "", "the broker's `HOST:PORT`, if it is not listenPort on this machine")
	c.security = clientflags.Add(export.Flags())
	top := cmdline.Parent("migrate", "Prepare the takeover of a Java broker", check, export)
	top.Long = top.Short + ". Run it on that broker's machine, as its user and with its JAVA_OPT_EXT.\n\n" +
		"Exit codes: 0 ready or done, 1 a step is needed, 2 wrong usage, 3 the command could not run."
	top.PersistentFlags().StringVarP(&c.configFile, "configFile", "c", "", "the Java broker's configuration `FILE`")
	cmdline.Output(top, &c.json)
	return top
}

func (c *command) newVerb(name, about string, run func() error) *cobra.Command {
	return cmdline.Leaf(name, about, func(cmd *cobra.Command) error {
		if c.stdout = cmd.OutOrStdout(); c.configFile == "" {
			return cmdline.Usagef("want -c FILE")
		}
		err := run()
		if err == nil || errors.Is(err, errNotReady) {
			return err
		}
		return cmdline.Exit(exitFailed, err)
	})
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
