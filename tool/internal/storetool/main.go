// Package storetool is the command `skylark store`: it verifies, dumps, repairs and rebuilds the store of a stopped broker.
package storetool

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"skylark/internal/cmdline"
	"skylark/internal/shared/storeconf"
	"skylark/store"
)

// Exit codes.
const exitDamaged, exitFailed = 1, 3

// command is one run.
type command struct {
	stdin          io.Reader
	stdout, stderr io.Writer

	dir, configFile, commitLogDir string
	storeType, target             string
	json, quiet, yes              bool
	dump                          dumpFilter

	store store.Offline
}

// Command returns `skylark store`.
func Command(stdin io.Reader) *cobra.Command {
	c := &command{stdin: stdin}
	verify := c.newVerb("verify DIR", "Check every record, queue entry, index entry and table; writes nothing", c.verify)
	dump := c.newVerb("dump DIR", "Print the records of the commit log; writes nothing", c.dumpRecords)
	c.dump.declare(dump.Flags())
	repair := c.newVerb("repair DIR", "Show the damage and the plan, and apply it after confirmation", c.repair)
	repair.Flags().BoolVarP(&c.yes, "yes", "y", false, "apply the plan without asking")
	rebuild := c.newVerb("rebuild DIR", "Rebuild all queues and the index from the commit log", c.rebuild)
	rebuild.Flags().Func("store-type", "convert the queues to this `TYPE`: default (files) or defaultRocksDB (key-value)",
		func(value string) error {
			if c.storeType = value; value != "default" && value != storeconf.KeyValueStoreType {
				return errors.New("want default or " + storeconf.KeyValueStoreType)
			}
			return nil
		})
	top := cmdline.Parent("store", "Check, dump, repair or convert a stopped broker's store", verify, dump, repair, rebuild)
	for _, cmd := range top.Commands() {
		cmd.Flags().StringVar(&c.commitLogDir, "commitlog", "", "`DIRECTORY` of the commit log, if it is not DIR/commitlog")
	}
	top.AddCommand(c.newVerb("import DIR NEW_DIR", "Convert a DLedger store; writes nothing to DIR", c.importDLedger))
	top.Long = top.Short + ", Skylark's or Java's. DIR is its storePathRootDir.\n\n" +
		"Exit codes: 0 intact, 1 damage remains, 2 wrong usage, 3 the command could not run."
	f := top.PersistentFlags()
	f.StringVarP(&c.configFile, "configFile", "c", "", "the broker's `FILE`; without it, sizes are read from the store")
	f.BoolVar(&c.quiet, "quiet", false, "print no progress")
	cmdline.Output(top, &c.json)
	cmdline.JSONSwitch(top, &c.json)
	return top
}

// newVerb returns a command that takes the directories which use names.
func (c *command) newVerb(use, about string, run func() (intact bool, err error)) *cobra.Command {
	return &cobra.Command{Use: use, Short: about, RunE: func(cmd *cobra.Command, dirs []string) (err error) {
		if want := strings.Fields(use)[1:]; len(dirs) != len(want) || slices.Contains(dirs, "") {
			return cmdline.Usagef("want %s, got %q", strings.Join(want, " and "), dirs)
		}
		c.dir, c.target, c.stdout, c.stderr = dirs[0], dirs[len(dirs)-1], cmd.OutOrStdout(), cmd.ErrOrStderr()
		var intact bool
		if cmd.Name() != "import" {
			err = c.configure()
		}
		if err == nil {
			intact, err = run()
		}
		switch {
		case err != nil:
			if c.json {
				_ = c.printJSON(map[string]string{"error": err.Error()}) // the exit code tells it too
			}
			return cmdline.Exit(exitFailed, err)
		case !intact:
			return cmdline.Exit(exitDamaged, cmdline.ErrReported)
		}
		return nil
	}}
}

func (c *command) verify() (bool, error) {
	report, err := c.store.Verify()
	_, err = c.conclude(report, err)
	return err == nil && isIntact(report), err
}

func (c *command) rebuild() (bool, error) {
	if err := c.checkAssumedLog(); err != nil {
		return false, err
	}
	if !c.store.Options.MessageIndexEnable && c.configFile == "" {
		return false, errors.New("give the broker's configuration file with -c, so that the index can be rebuilt")
	}
	return c.conclude(c.store.Rebuild())
}

// isIntact reports that nothing is left to do, for a repair or for the operator.
func isIntact(r *store.Report) bool {
	return !r.NeedsRepair() && !slices.ContainsFunc(r.Findings, func(f store.Finding) bool { return f.Advice != "" })
}

func (c *command) conclude(report *store.Report, err error) (intact bool, _ error) {
	if err != nil {
		return false, err
	}
	if c.json {
		return !report.NeedsRepair(), c.printJSON(jsonReport{report, isIntact(report), nil})
	}
	printReport(c.stdout, report)
	if report.NeedsRepair() {
		fmt.Fprintf(c.stdout, "%s.\n", cmp.Or(c.misplacedLog(report), "Run `skylark store repair` to apply these repairs"))
	}
	return !report.NeedsRepair(), nil
}

func (c *command) repair() (intact bool, _ error) {
	if err := c.checkAssumedLog(); err != nil {
		return false, err
	}
	var applied []store.Finding
	report, err := c.store.Repair(func(plan *store.Report) bool {
		if !c.json {
			printReport(c.stdout, plan)
		} else if !c.yes {
			printReport(c.stderr, plan)
		}
		if !c.yes && !c.ask() {
			return false
		}
		applied = slices.DeleteFunc(slices.Clone(plan.Findings), func(f store.Finding) bool { return f.Repair == "" })
		return true
	})
	declined := errors.Is(err, store.ErrNotConfirmed)
	if declined {
		fmt.Fprintln(c.stderr, "\nNothing was changed. Answer yes, or pass --yes, to apply the plan.")
	} else if err != nil {
		return false, err
	}
	if c.json {
		return !report.NeedsRepair(), c.printJSON(jsonReport{report, isIntact(report), applied})
	}
	if applied != nil {
		fmt.Fprintln(c.stdout, "\nAfter the repair:")
	}
	if !declined {
		printReport(c.stdout, report)
	}
	return !report.NeedsRepair(), nil
}

func (c *command) ask() bool {
	fmt.Fprint(c.stderr, "Apply this plan? [yes/no] ")
	line, _ := bufio.NewReader(c.stdin).ReadString('\n') // no input is no
	answer := strings.ToLower(strings.TrimSpace(line))
	return answer == "yes" || answer == "y"
}
