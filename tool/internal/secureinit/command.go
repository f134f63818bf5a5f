package secureinit

import (
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"skylark/internal/cmdline"
	"skylark/internal/cmdline/termjson"
)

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

// Command returns `skylark secure`.
func Command() *cobra.Command {
	var o Options
	var asJSON bool
	top := cmdline.Parent("secure", "Set up TLS and access control",
		cmdline.Leaf("init", "Write certificates, an administrator and the configuration lines for them",
			func(cmd *cobra.Command) error { return runInit(cmd, o, asJSON) }))
	cmdline.Output(top, &asJSON)
	fs := top.PersistentFlags()
	fs.StringVar(&o.Dir, "dir", "secure", "new or empty `DIR` for the files")
	fs.StringVar(&o.Admin, "admin", "admin", "`NAME` of the first administrator")
	fs.IntVar(&o.Days, "days", 3650, "the certificates last `N` days")
	fs.StringVar(&o.Group, "group", DefaultGroup(), "`GROUP` of the servers' user, which may read their files")
	fs.Func("hosts", "comma-separated `LIST` of server names and addresses; loopback is included", func(v string) error {
		o.Hosts = append(o.Hosts, strings.Fields(strings.ReplaceAll(v, ",", " "))...)
		return nil
	})
	return top
}

func runInit(cmd *cobra.Command, o Options, asJSON bool) error {
	if err := o.Validate(); err != nil {
		return cmdline.Usagef("%w", err)
	}
	if err := Write(o); err != nil {
		return err
	}
	if dir := o.ClosedParent(); dir != "" {
		defer cmd.PrintErrf("warning: the group %s cannot enter %s; only its owner can read these files\n", o.Group, dir)
	}
	if asJSON {
		return termjson.NewEncoder(cmd.OutOrStdout()).Encode(map[string]any{"dir": o.Dir, "admin": o.Admin, "days": o.Days,
			"profile": filepath.Join(o.Dir, "admin.profile")})
	}
	cmd.Printf(secureDone, o.Dir, o.Admin, o.Days)
	return nil
}
