package serve

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"skylark/config"
	"skylark/internal/cmdline/termjson"
	"skylark/internal/vfs"
)

// flags are those that all servers take.
type flags struct {
	cmd       *cobra.Command
	set       *pflag.FlagSet
	json      bool
	printed   map[string]string // by -p -o json
	file      string
	namesrv   string
	print     bool
	important bool
	proxy     bool
	proxyFile string
	log       string
	profile   string
	pprof     string
	jsonLog   bool
	monitor   monitor
	signals   <-chan os.Signal      // since startProcess
	hurry     chan struct{}         // likewise; gets the later signals
	leave     func(context.Context) // comes between the first signal and the stop; may be nil
	starting  context.Context       // ends with the first signal
	outdated  <-chan struct{}       // closed if the server must be opened again; may be nil
}

// newServer is newCommand with the flags of all servers.
func newServer(name, about string, run func(*flags, *config.File, *slog.Logger) error) *flags {
	f := newCommand(name, about, func(f *flags, settings *config.File, log *slog.Logger) error {
		if f.json && !f.print && !f.important {
			return fmt.Errorf("%w: -o json needs -p or -m; the log has --log-format", errUsage)
		}
		f.printed = map[string]string{}
		if err := f.runAndReopen(run, settings, log); err != nil || !f.json {
			return err
		}
		return termjson.NewEncoder(f.cmd.OutOrStdout()).Encode(f.printed)
	})
	f.set.BoolVarP(&f.print, "printConfigItem", "p", false, "print all configuration items and exit")
	f.set.BoolVarP(&f.important, "printImportantConfig", "m", false, "print the important configuration items and exit")
	f.set.StringVar(&f.log, "log", "info", "`LEVELS`, e.g. info,store=debug,broker=warn")
	f.set.Func("log-format", "`FORMAT` of the log: text (default) or json", func(format string) error {
		if f.jsonLog = strings.EqualFold(format, "json"); !f.jsonLog && !strings.EqualFold(format, "text") {
			return errors.New("want text or json")
		}
		return nil
	})
	f.set.StringVar(&f.pprof, "pprof", "", "serve profiles on this loopback `ADDR`, such as 127.0.0.1:6060 (default off)")
	f.set.StringVar(&f.profile, "cpuprofile", "", "`FILE` for a CPU profile of the whole run, written at the end")
	return f
}

// alias gives a flag Java's short name of two letters, which pflag cannot take as a shorthand.
func (f *flags) alias(short, name string) {
	long := f.set.Lookup(name)
	long.Usage += "; also -" + short
	f.set.VarPF(long.Value, short, "", "").Hidden = true
}

// load reads the arguments and all other sources into set. done reports that -p or -m has printed the settings.
func (f *flags) load(set *config.Set, settings *config.File, log *slog.Logger) (done bool, err error) {
	if err := loadSources(set, f.file, config.Sources{Args: settings, Getenv: os.Getenv}, log); err != nil {
		return false, err
	}
	return f.checkAndPrint(set)
}

// parse reads the key=value arguments and opens the log.
func (f *flags) parse(args []string) (log *slog.Logger, settings *config.File, err error) {
	settings = &config.File{Name: "command line"}
	for _, arg := range args {
		if err := addSetting(settings, arg); err != nil {
			return nil, nil, err
		}
	}
	if f.namesrv != "" {
		if err := addSetting(settings, "namesrvAddr="+f.namesrv); err != nil {
			return nil, nil, err
		}
	}
	if f.proxyFile != "" && !f.proxy {
		return nil, nil, fmt.Errorf("%w: -pc needs --enable-proxy", errUsage)
	}
	if log, err = newLogger(f.logWriter(), f.log, f.jsonLog); err != nil {
		return nil, nil, fmt.Errorf("%w: %w", errUsage, err)
	}
	if f.jsonLog {
		slog.SetDefault(log)
	}
	return log, settings, nil
}

// addSetting adds a key=value argument. It skips an empty argument, which a script passes for an unset variable.
func addSetting(settings *config.File, arg string) error {
	if strings.TrimSpace(arg) != "" && !strings.Contains(arg, "=") {
		return fmt.Errorf("%w: %q is neither a flag nor key=value", errUsage, arg)
	}
	parsed, err := config.Parse(arg, settings.Name)
	if err != nil {
		return err
	}
	for _, e := range parsed.Entries {
		e.Line = 0
		settings.Entries = append(settings.Entries, e)
	}
	return nil
}

// loadSources loads src and the named file, if any, into set, and logs the warnings.
func loadSources(set *config.Set, file string, src config.Sources, log *slog.Logger) (err error) {
	if file != "" {
		if src.File, err = config.LoadFile(file); err != nil {
			return err
		}
	}
	warnings, err := set.LoadSources(src)
	for _, w := range warnings {
		log.Warn("configuration: " + w.String())
	}
	if keys := set.IrrelevantKeys(); len(keys) > 0 {
		log.Info("configuration: these keys only tune Java's implementation", "keys", strings.Join(keys, ","))
	}
	return err
}

// checkAndPrint refuses the settings that a start would refuse, then serves -p and -m.
func (f *flags) checkAndPrint(set *config.Set) (done bool, err error) {
	if err := set.Check(vfs.OS); err != nil || !f.print && !f.important {
		return false, err
	}
	if !f.json {
		return true, set.Print(f.cmd.OutOrStdout(), f.important)
	}
	var text strings.Builder
	err = set.Print(&text, f.important) // unlike Lookup, it masks passwords
	for line := range strings.Lines(text.String()) {
		key, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "=")
		f.printed[key] = value
	}
	return true, err
}
