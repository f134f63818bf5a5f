// Package serve has the commands that run servers, and `skylark doctor`, which reads a broker's command line. It loads the
// settings and owns what belongs to the process: signals, log, profiles and the HTTP port.
package serve

import (
	"log/slog"

	"github.com/spf13/cobra"

	"skylark/config"
	"skylark/internal/cmdline"
)

// errUsage marks wrong flags or arguments.
var errUsage = cmdline.Usagef("wrong usage")

// Servers returns a command for each server.
func Servers() []*cobra.Command {
	return []*cobra.Command{newStandalone(), newBroker(), newController(), newProxy(),
		newServer("namesrv", "Run a name server (also as mqnamesrv)", runNamesrv).cmd}
}

// newCommand declares a command that takes settings from a file and from key=value arguments.
func newCommand(name, about string, run func(*flags, *config.File, *slog.Logger) error) *flags {
	f := &flags{cmd: &cobra.Command{Use: name + " [key=value...]", Short: about}, log: "warn"}
	f.cmd.RunE = func(cmd *cobra.Command, args []string) error {
		log, settings, err := f.parse(args)
		if err != nil {
			return err
		}
		if err = run(f, settings, log); f.jsonLog && cmdline.ExitCode(err) == 1 { // every line of a JSON log is JSON
			log.Error(cmd.CommandPath()+" failed", "error", err)
			return cmdline.ErrReported
		}
		return err
	}
	f.set = f.cmd.Flags()
	f.set.StringVarP(&f.file, "configFile", "c", "", "`FILE` of Java-style properties; key=value arguments override it")
	f.set.StringVarP(&f.namesrv, "namesrvAddr", "n", "", "name server `ADDRS`, host:port separated by ;")
	cmdline.Output(f.cmd, &f.json)
	return f
}
