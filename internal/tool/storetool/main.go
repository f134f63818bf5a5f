// Package storetool is the command `skylark store`: it verifies, dumps, repairs and rebuilds the store of a stopped broker.
package storetool

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"

	"skylark/internal/shared/storeconf"
	"skylark/store"
)

// Exit codes.
const (
	exitIntact  = 0
	exitDamaged = 1
	exitUsage   = 2
	exitFailed  = 3
)

const usage = `usage: skylark store verify|dump|repair|rebuild [flags] DIR
       skylark store import [flags] DIR NEW_DIR

DIR is the storePathRootDir of a stopped broker, Skylark's or Java's.

  verify   check every record, queue entry and index entry; writes nothing
  dump     print the records of the commit log; writes nothing
  repair   show what is damaged and what would be done, and do it after confirmation
  rebuild  make all queues and the index anew from the commit log; -store-type converts the queues
  import   convert a DLedger store into NEW_DIR; writes nothing to DIR

Exit codes: 0 intact, 1 damage remains, 2 wrong usage, 3 the command could not run.
"skylark store COMMAND -h" lists the flags.
`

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

// Main runs the command and returns its exit code.
func Main(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	c := &command{stdin: stdin, stdout: stdout, stderr: stderr}
	verbs := map[string]func() (intact bool, err error){"verify": c.verify, "dump": c.dumpRecords, "repair": c.repair,
		"rebuild": c.rebuild, "import": c.importDLedger}
	if len(args) == 0 || verbs[args[0]] == nil {
		fmt.Fprint(stderr, usage)
		if len(args) > 0 && slices.Contains([]string{"-h", "--help", "help"}, args[0]) {
			return exitIntact
		}
		return exitUsage
	}
	if err := c.parse(args[0], args[1:]); errors.Is(err, flag.ErrHelp) {
		return exitIntact
	} else if err != nil {
		return exitUsage
	}
	var intact bool
	var err error
	if args[0] != "import" {
		err = c.configure()
	}
	if err == nil {
		intact, err = verbs[args[0]]()
	}
	switch {
	case err != nil:
		fmt.Fprintf(stderr, "skylark store %s: %v\n", args[0], err)
		if c.json {
			_ = c.printJSON(map[string]string{"error": err.Error()}) // the exit code tells it too
		}
		return exitFailed
	case !intact:
		return exitDamaged
	}
	return exitIntact
}

// parse reads flags before and behind the directory, and prints what is wrong with them.
func (c *command) parse(verb string, args []string) error {
	flags := flag.NewFlagSet("skylark store "+verb, flag.ContinueOnError)
	flags.SetOutput(c.stderr)
	flags.StringVar(&c.configFile, "c", "", "the broker's configuration `file`; without it, sizes are read from the store")
	if verb != "import" {
		flags.StringVar(&c.commitLogDir, "commitlog", "", "`directory` of the commit log, if it is not DIR/commitlog")
	}
	flags.BoolVar(&c.json, "json", false, "print JSON")
	flags.BoolVar(&c.quiet, "quiet", false, "print no progress")
	switch verb {
	case "repair":
		flags.BoolVar(&c.yes, "yes", false, "apply the plan without asking")
	case "rebuild":
		flags.Func("store-type", "convert the queues to this `storeType`: default (files) or defaultRocksDB (key-value)",
			func(value string) error {
				if c.storeType = value; value != "default" && value != storeconf.KeyValueStoreType {
					return errors.New("want default or " + storeconf.KeyValueStoreType)
				}
				return nil
			})
	case "dump":
		c.dump.declare(flags)
	}
	var dirs []string
	for {
		if err := flags.Parse(args); err != nil {
			return err
		}
		if flags.NArg() == 0 {
			break
		}
		dirs, args = append(dirs, flags.Arg(0)), flags.Args()[1:]
	}
	want, count := "one directory", 1
	if verb == "import" {
		want, count = "the source and the target directory", 2
	}
	if len(dirs) != count || slices.Contains(dirs, "") {
		err := fmt.Errorf("%s: want %s, got %d", flags.Name(), want, len(dirs))
		fmt.Fprintln(c.stderr, err)
		return err
	}
	c.dir, c.target = dirs[0], dirs[count-1]
	return nil
}

func (c *command) verify() (bool, error) { return c.conclude(c.store.Verify()) }
func (c *command) rebuild() (bool, error) {
	if !c.store.Options.MessageIndexEnable && c.configFile == "" {
		return false, errors.New("give the broker's configuration file with -c, so that the index can be rebuilt")
	}
	return c.conclude(c.store.Rebuild())
}

func (c *command) conclude(report *store.Report, err error) (intact bool, _ error) {
	if err != nil {
		return false, err
	}
	if c.json {
		return !report.NeedsRepair(), c.printJSON(jsonReport{report, !report.NeedsRepair(), nil})
	}
	printReport(c.stdout, report)
	if report.NeedsRepair() {
		fmt.Fprintln(c.stdout, "Run `skylark store repair` to apply these repairs.")
	}
	return !report.NeedsRepair(), nil
}

func (c *command) repair() (intact bool, _ error) {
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
		fmt.Fprintln(c.stderr, "\nNothing was changed. Answer yes, or pass -yes, to apply the plan.")
	} else if err != nil {
		return false, err
	}
	if c.json {
		return !report.NeedsRepair(), c.printJSON(jsonReport{report, !report.NeedsRepair(), applied})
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
