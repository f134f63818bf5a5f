package suite

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"skylark/internal/cmdline"
	"skylark/internal/cmdline/clientflags"
)

func init() { cmdline.BenchSuite = newCommand }

// Main is the command: it reads the flags, runs, prints the table to stdout and progress to stderr. An ErrUsage names
// the wrong flag; flag.ErrHelp says that help was asked for and printed.
func Main(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	top := cmdline.Parent("bench", "", newCommand())
	return cmdline.Call(ctx, top, append([]string{"suite"}, args...), stdout, stderr, ErrUsage)
}

func (c *command) run(cmd *cobra.Command, o Options) error {
	if c.list {
		c.json = c.json && cmd.Flags().Changed("output") // --list --json was released printing text
		return c.printWorkloads(cmd.OutOrStdout())
	}
	if err := c.complete(&o); err != nil {
		return err
	}
	o.Args = clientflags.Redact(cmdline.Typed(cmd))
	if !c.quiet {
		o.Progress = func(line string) { cmd.PrintErrln(line) }
	}
	for _, dir := range []string{c.out, o.Profile} { // before the load, not after it
		if dir != "" {
			if err := os.MkdirAll(dir, 0o755); err != nil {
				return err
			}
		}
	}
	res, err := Run(cmd.Context(), o)
	if res == nil {
		return err
	}
	return errors.Join(err, c.print(res, cmd.OutOrStdout()))
}

// command is what the flags say beside the options.
type command struct {
	out               string
	json, quiet, list bool
	security          *clientflags.Flags
}

func newCommand() *cobra.Command {
	var c command
	var o Options
	cmd := cmdline.Leaf("suite", "Run workloads against several brokers in turns, and print medians and ratios",
		func(cmd *cobra.Command) error { return c.run(cmd, o) })
	fs := cmd.Flags()
	fs.Func("targets", "`LIST` of running brokers, as NAME=HOST:PORT[@PID[+SLAVE_PID...]],...", func(v string) error {
		list, err := ParseTargets(v)
		o.Targets = append(o.Targets, list...)
		return err
	})
	fs.Func("start", "`NAME=BINARY[,KEY=VALUE...]` of a broker to start on a free port, repeatable", func(v string) error {
		s, err := ParseStart(v)
		o.Targets = append(o.Targets, s)
		return err
	})
	fs.Func("only", "comma-separated `LIST` of workloads; * and ? are wildcards", func(v string) error {
		o.Only = append(o.Only, strings.FieldsFunc(v, func(r rune) bool { return r == ',' || r == ' ' })...)
		if len(o.Only) == 0 {
			return errors.New("no name in it")
		}
		return nil
	})
	fs.Float64Var(&o.Scale, "scale", 1, "`FACTOR` of all counts and durations")
	fs.IntVar(&o.Rounds, "rounds", 3, "measure each workload `N` times on each broker")
	fs.StringVar(&o.Micro, "micro", "", "`FILE` with the output of go test -bench, for the report")
	fs.StringVar(&o.Profile, "cpuprofile", "", "`DIR` for a CPU profile NAME.prof of each broker of --start")
	fs.StringVar(&o.Note, "note", "", "`TEXT` for the report: disk, what else the machine does")
	fs.StringVar(&c.out, "out", "", "`DIR` for suite.md and suite.json")
	fs.BoolVar(&c.quiet, "quiet", false, "do not print each measurement")
	fs.BoolVar(&c.list, "list", false, "print the workloads and exit")
	c.security = clientflags.Add(fs)
	cmdline.Output(cmd, &c.json)
	cmdline.JSONSwitch(cmd, &c.json)
	return cmd
}

func (c *command) printWorkloads(stdout io.Writer) error {
	var list []map[string]string
	for _, w := range workloads {
		if list = append(list, map[string]string{"name": w.name, "about": w.about}); !c.json {
			fmt.Fprintf(stdout, "%-16s %s\n", w.name, w.about)
		}
	}
	if c.json {
		return json.NewEncoder(stdout).Encode(list)
	}
	return nil
}

// complete adds the credentials to o and validates it.
func (c *command) complete(o *Options) (err error) {
	if o.Scale == 0 { // Validate takes it for "not given"
		return usage("scale", "0 is not in [%g, %g]", minScale, float64(maxScale))
	}
	if o.Rounds == 0 {
		return usage("rounds", "0 is not in [1, %d]", maxRounds)
	}
	if o.Credentials, o.TLS, err = c.security.Load(); err != nil {
		return fmt.Errorf("%w: %w", ErrUsage, err)
	}
	return o.Validate()
}

// print writes the report to stdout and to --out.
func (c *command) print(r *Result, stdout io.Writer) error {
	text, err := r.JSON()
	if err != nil {
		return err
	}
	var md strings.Builder
	if err := r.Markdown(&md); err != nil {
		return err
	}
	if c.out != "" {
		if err := os.WriteFile(filepath.Join(c.out, "suite.json"), text, 0o644); err != nil {
			return fmt.Errorf("suite: --out: %w", err)
		}
		if err := os.WriteFile(filepath.Join(c.out, "suite.md"), []byte(md.String()), 0o644); err != nil {
			return fmt.Errorf("suite: --out: %w", err)
		}
	}
	if c.json {
		_, err = stdout.Write(text)
	} else {
		_, err = io.WriteString(stdout, md.String())
	}
	return err
}
