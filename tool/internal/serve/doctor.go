package serve

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"skylark/client"
	"skylark/config"
	"skylark/internal/cmdline/clientflags"
	"skylark/internal/cmdline/termjson"
	"skylark/internal/ops"
	"skylark/internal/shared/access"
	"skylark/internal/shared/servertls"
	"skylark/internal/vfs"
	"skylark/tool/internal/doctor"
)

type doctorFlags struct {
	data, probe string
	security    *clientflags.Flags
}

// Doctor returns `skylark doctor`, which takes a broker's command line and fails if a check does.
func Doctor() *cobra.Command {
	var d doctorFlags
	f := newCommand("doctor", "Check a broker's host and its connections to name servers and brokers", d.run)
	f.set.StringVar(&d.data, "data", "", "check a standalone server with this `DIR` in place of a broker")
	f.set.StringVar(&d.probe, "probe", "", "check only this `URL`, such as http://127.0.0.1:8082/readyz")
	d.security = clientflags.Add(f.set)
	return f.cmd
}

func (d *doctorFlags) run(f *flags, settings *config.File, log *slog.Logger) error {
	if strings.ContainsFunc(d.data, unicode.IsControl) {
		return fmt.Errorf("%w: --data takes a directory", errUsage)
	}
	if d.probe != "" {
		return printFindings(f, doctor.Probe(d.probe))
	}
	user, secure, err := d.security.Load()
	if err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	set, err := d.load(f.file, settings, log)
	if err != nil {
		return printFindings(f, doctor.Finding{Level: doctor.Fail, Check: "settings", Found: err.Error()})
	}
	dialer := ops.Dialer(secure)
	if secure == nil { // dial as the broker would
		own, err := servertls.Load(set, vfs.OS, log)
		if err != nil {
			return printFindings(f, doctor.Finding{Level: doctor.Fail, Check: "settings", Found: err.Error()})
		}
		dialer = own.Dialer(dialer)
		if user.AccessKey == "" && namesItsCluster(f.file, set) {
			user = access.InnerCredentials(set)
		}
	}
	c := client.New(client.Options{Credentials: user, Dialer: dialer, Log: log})
	defer c.Close()
	if f.namesrv != "" && f.file+d.data == "" && len(settings.Entries) == 1 { // nothing describes a broker
		return printFindings(f, doctor.Reach(context.Background(), set, c)...)
	}
	return printFindings(f, doctor.Run(context.Background(), set, c)...)
}

// The file and the data directory of the packages' unit skylark-standalone.
const packagedStandaloneFile, packagedStandaloneData = "/etc/skylark/standalone.conf", "/var/lib/skylark/data"

// standaloneData returns the data directory if a standalone server is to be checked. The keys of its file are a broker's.
func (d *doctorFlags) standaloneData(file string) string {
	if path, _ := filepath.Abs(file); d.data == "" && path == packagedStandaloneFile {
		return packagedStandaloneData
	}
	return d.data
}

// load returns the settings that the server would run with.
func (d *doctorFlags) load(file string, settings *config.File, log *slog.Logger) (*config.Set, error) {
	set, data := config.NewBrokerSet(), d.standaloneData(file)
	if data == "" {
		return set, loadSources(set, file, config.Sources{Args: settings, Getenv: os.Getenv}, log)
	}
	err := loadStandaloneBroker(set, file, data, settings, log)
	settleStandaloneBroker(set, data, "")
	return set, err
}

// namesItsCluster reports whether the name servers in force are those of the file. Others must not get its signatures.
func namesItsCluster(name string, set *config.Set) bool {
	file, err := config.LoadFile(name)
	return err == nil && strings.TrimSpace(file.Map()["namesrvAddr"]) == set.Broker().NamesrvAddr
}

func printFindings(command *flags, findings ...doctor.Finding) (err error) {
	if slices.ContainsFunc(findings, func(f doctor.Finding) bool { return f.Level == doctor.Fail }) {
		err = errors.New("a check has failed")
	}
	if command.json {
		return errors.Join(err, termjson.NewEncoder(command.cmd.OutOrStdout()).Encode(findings))
	}
	for _, f := range findings {
		command.cmd.Printf("%-4s  %-11s  %s\n", f.Level, f.Check, f.Found)
		if f.Advice != "" {
			command.cmd.Printf("%19s%s\n", "", f.Advice)
		}
	}
	return err
}
