package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"skylark/client"
	"skylark/config"
	"skylark/internal/tool/clientflags"
	"skylark/internal/tool/doctor"
	"skylark/internal/tool/ops"
	"skylark/internal/tool/termjson"
)

// runDoctor takes a broker's command line. It fails if a check does.
func runDoctor(args []string) error {
	f, set := &flags{set: flag.NewFlagSet("doctor", flag.ContinueOnError), log: "warn"}, config.NewBrokerSet()
	f.set.StringVar(&f.file, "c", "", "the broker's `FILE` of properties; key=value arguments override it")
	f.set.StringVar(&f.namesrv, "n", "", "name server `ADDRS`; they and their brokers are dialed")
	data := f.set.String("data", "", "the `DIR` of a standalone system, in place of storePathRootDir")
	format := f.set.String("o", "text", "`FORMAT`: text or json")
	probe := f.set.String("probe", "", "only ask this `URL`, such as http://127.0.0.1:8082/readyz")
	security := clientflags.Add(f.set)
	log, settings, err := f.parse(args)
	if err != nil {
		return err
	}
	if *format != "text" && *format != "json" || strings.ContainsFunc(*data, unicode.IsControl) {
		return fmt.Errorf("%w: -o takes text or json, and -data a directory", errUsage)
	}
	if *probe != "" {
		return printFindings(*format, doctor.Probe(*probe))
	}
	user, secure, err := security.Load()
	if err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	if err := loadSources(set, f.file, config.Sources{Args: settings, Getenv: os.Getenv}, log); err != nil {
		return printFindings(*format, doctor.Finding{Level: doctor.Fail, Check: "settings", Found: err.Error()})
	}
	if *data != "" {
		set.Override("storePathRootDir", filepath.Join(*data, "store"))
	}
	c := client.New(client.Options{Credentials: user, Dialer: ops.Dialer(secure), Log: log})
	defer c.Close()
	return printFindings(*format, doctor.Run(context.Background(), set, c)...)
}

func printFindings(format string, findings ...doctor.Finding) (err error) {
	if slices.ContainsFunc(findings, func(f doctor.Finding) bool { return f.Level == doctor.Fail }) {
		err = errors.New("a check has failed")
	}
	if format == "json" {
		return errors.Join(err, termjson.NewEncoder(os.Stdout).Encode(findings))
	}
	for _, f := range findings {
		fmt.Printf("%-4s  %-11s  %s\n", f.Level, f.Check, f.Found)
		if f.Advice != "" {
			fmt.Printf("%19s%s\n", "", f.Advice)
		}
	}
	return err
}
