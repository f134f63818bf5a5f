package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"

	"skylark/internal/tool/secureinit"
)

const secureUsage = "skylark secure init [--dir DIR] [--hosts LIST] [--admin NAME] [--days N] [--group GROUP]"

const secureDone = `Wrote to %[1]s:
  broker.conf, namesrv.conf, controller.conf  lines to add to each server's configuration
  rmq-proxy.json                              the same for a proxy
  server.pem, server.key, ca.pem              for every server, at the paths that those lines name
  admin.profile, admin.pem, admin.key         the administrator %[2]q, for --profile of skylark admin and bench
  tools.yml                                   the same user, for mqadmin's conf directory
  ca.key                                      keep it off the servers: whatever it signs joins the cluster
Applications need only ca.pem and a user of their own. The certificates last %[3]d days.

Try it:
  skylark standalone -c %[1]s/broker.conf
  skylark bench produce -n 127.0.0.1:9876 --count 1000 --profile %[1]s/admin.profile
`

func runSecure(args []string) error {
	var o secureinit.Options
	fs := flag.NewFlagSet("secure init", flag.ContinueOnError)
	fs.Usage = func() { fmt.Fprintln(fs.Output(), "usage:", secureUsage); fs.PrintDefaults() }
	fs.StringVar(&o.Dir, "dir", "secure", "new or empty `DIR` for the files")
	fs.StringVar(&o.Admin, "admin", "admin", "`NAME` of the first administrator")
	fs.IntVar(&o.Days, "days", 3650, "the certificates last `N` days")
	fs.StringVar(&o.Group, "group", secureinit.DefaultGroup(), "`GROUP` of the servers' user, which may read their files")
	fs.Func("hosts", "`LIST` by comma of the servers' names and addresses; loopback is always included", func(v string) error {
		o.Hosts = append(o.Hosts, strings.Fields(strings.ReplaceAll(v, ",", " "))...)
		return nil
	})
	err := fs.Parse(args)
	verb := fs.Arg(0)
	if err == nil && verb == "init" {
		err = fs.Parse(fs.Args()[1:])
	}
	switch {
	case errors.Is(err, flag.ErrHelp):
		return err
	case err != nil:
	case verb != "init" || fs.NArg() > 0:
		err = errors.New(secureUsage)
	default:
		err = o.Validate()
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	if err := secureinit.Write(o); err != nil {
		return err
	}
	fmt.Printf(secureDone, o.Dir, o.Admin, o.Days)
	if dir := o.ClosedParent(); dir != "" {
		fmt.Fprintf(os.Stderr, "warning: the group %s cannot enter %s; only its owner can read these files\n", o.Group, dir)
	}
	return nil
}
