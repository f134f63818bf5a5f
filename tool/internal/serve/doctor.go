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
	f := newCommand("doctor", "Check a broker's host, and dial the name servers and their brokers", d.run)
	f.set.StringVar(&d.data, "data", "", "the `DIR` of a standalone system, in place of storePathRootDir")
	f.set.StringVar(&d.probe, "probe", "", "only ask this `URL`, such as http://127.0.0.1:8082/readyz")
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
	set := config.NewBrokerSet()
	if err := loadSources(set, f.file, config.Sources{Args: settings, Getenv: os.Getenv}, log); err != nil {
		return printFindings(f, doctor.Finding{Level: doctor.Fail, Check: "settings", Found: err.Error()})
	}
	if d.data != "" {
		set.Override("storePathRootDir", filepath.Join(d.data, "store"))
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
