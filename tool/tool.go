// Package tool is the command tree of the binary. The packages below it declare the commands.
package tool

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"skylark/internal/buildinfo"
	"skylark/internal/cmdline"
	"skylark/internal/cmdline/termjson"
	"skylark/tool/internal/cli"
	"skylark/tool/internal/migratetool"
	"skylark/tool/internal/mqadmin"
	"skylark/tool/internal/secureinit"
	"skylark/tool/internal/serve"
	"skylark/tool/internal/storetool"
)

// javaScripts are the names of Java's scripts, with the command that the binary runs under each.
var javaScripts = map[string]string{"mqbroker": "broker", "mqnamesrv": "namesrv", "mqcontroller": "controller",
	"mqproxy": "proxy", "mqadmin": "mqadmin"}

// Main runs a command line that begins with the program's name, and returns the exit code. The caller supplies the command
// bench, which this package may not import.
func Main(argv []string, bench *cobra.Command) int {
	interactive := term.IsTerminal(int(os.Stdin.Fd()))
	return execute(argv, cli.Terminal{In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Interactive: interactive}, bench)
}

func execute(argv []string, term cli.Terminal, bench *cobra.Command) int {
	if zone, err := zoneOf(os.Getenv("TZ")); err != nil { // UTC in its place would shift resets and deletions by hours
		fmt.Fprintln(term.Err, "skylark:", err)
		return cmdline.ExitUsage
	} else if zone != nil {
		time.Local = zone
	}
	args := argv[1:]
	if len(args) == 1 && (args[0] == "--version" || args[0] == "-version") {
		args = []string{"version"}
	} else if name, ok := javaScripts[strings.TrimSuffix(filepath.Base(argv[0]), ".sh")]; ok {
		args = append([]string{name}, args...)
	}
	return cmdline.Main(context.Background(), newTree(term, bench), args, term.Out, term.Err)
}

func newTree(term cli.Terminal, bench *cobra.Command) *cobra.Command {
	root := cmdline.Root(newVersion(), cmdline.Completion())
	group := func(title string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title})
		for _, cmd := range commands {
			cmd.GroupID = title
		}
		root.AddCommand(commands...)
	}
	group("Servers:", serve.Servers()...)
	group("Operate a cluster:", interruptible(cli.Command(term), true), interruptible(mqadmin.Command(), true), serve.Console())
	group("Offline tools:", storetool.Command(term.In), migratetool.Command(), secureinit.Command())
	group("Check and measure:", serve.Doctor(), interruptible(bench, false))
	return root
}

// interruptible makes SIGINT and SIGTERM cancel the context of the commands below top. With once, a second signal ends
// the process.
func interruptible(top *cobra.Command, once bool) *cobra.Command {
	top.PersistentPreRun = func(cmd *cobra.Command, _ []string) {
		ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGINT, syscall.SIGTERM)
		if cmd.SetContext(ctx); once {
			context.AfterFunc(ctx, stop)
		}
		top.PersistentPostRun = func(*cobra.Command, []string) { stop() }
	}
	return top
}

func newVersion() *cobra.Command {
	const protocol = "V5_3_3"
	var asJSON bool
	cmd := &cobra.Command{Use: "version", Short: "Print the version", RunE: func(cmd *cobra.Command, _ []string) error {
		version, commit := buildinfo.Read()
		if asJSON {
			return termjson.NewEncoder(cmd.OutOrStdout()).Encode(
				map[string]string{"version": version, "commit": commit, "protocol": protocol})
		}
		cmd.Println("skylark", version, "commit", commit, "speaks RocketMQ", protocol)
		return nil
	}}
	cmd.FParseErrWhitelist.UnknownFlags = true // as in all releases
	cmdline.Output(cmd, &asJSON)
	return cmd
}
