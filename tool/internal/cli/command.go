package cli

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"
	wide "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"skylark/client"
	"skylark/internal/cmdline"
	"skylark/internal/cmdline/clientflags"
	"skylark/internal/ops"
)

// DefaultNameServer is that of `skylark standalone`.
const DefaultNameServer = "127.0.0.1:9876"

// NameServers reads the value of -n, which may be empty.
func NameServers(flagValue string) ([]string, error) {
	addrs, err := client.SplitAddrs(cmp.Or(flagValue, os.Getenv("NAMESRV_ADDR"), DefaultNameServer))
	if err != nil {
		return nil, ops.Invalidf("-n: %w", err)
	}
	return addrs, nil
}

// runner holds the flags that the commands share.
type runner struct {
	term                     Terminal
	namesrv, cluster, broker string
	context                  string
	warned                   []string
	timeout                  time.Duration
	dryRun, yes, json        bool
	dialer                   client.Dialer // of handover and controller; nil for TCP
	security                 *clientflags.Flags
}

func (r *runner) addFlags(top *cobra.Command) {
	f := top.PersistentFlags()
	f.StringVarP(&r.namesrv, "namesrv", "n", "", "name server `ADDRS` (default $NAMESRV_ADDR, or "+DefaultNameServer+")")
	f.StringVarP(&r.cluster, "cluster", "c", "", "only the brokers of the cluster `NAME`")
	f.StringVarP(&r.broker, "broker", "b", "", "only the broker with this `NAME` or address")
	f.DurationVar(&r.timeout, "timeout", ops.DefaultTimeout, "how long to wait for each response")
	f.StringVar(&r.context, "context", "", "the context `NAME` (default $"+clientflags.ContextEnv+", or the current one)")
	_ = top.RegisterFlagCompletionFunc("context", completeContext) // the flag exists
	r.security = clientflags.Add(f)
	cmdline.Output(top, &r.json)
}

// connect returns a target whose client the caller closes.
func (r *runner) connect() (t ops.Target, err error) {
	if err := r.enterContext(false); err != nil {
		return t, err
	}
	user, tlsConfig, err := r.security.Load()
	switch {
	case err != nil:
		return t, ops.Invalidf("%w", err)
	case r.timeout <= 0:
		return t, ops.Invalidf("the timeout must be positive")
	}
	t = ops.Target{Cluster: r.cluster, Broker: r.broker, User: user}
	if strings.Contains(r.broker, ":") && r.namesrv+os.Getenv("NAMESRV_ADDR") == "" {
		t.Direct = r.broker
	} else if t.NameServers, err = NameServers(r.namesrv); err != nil {
		return t, err
	}
	t.Client = ops.NewClient(ops.Dialer(tlsConfig), r.timeout)
	return t, nil
}

// newClient returns a client that signs all requests itself. The caller closes it.
func (r *runner) newClient() (*client.Client, error) {
	user, tlsConfig, err := r.security.Load()
	if err != nil {
		return nil, ops.Invalidf("%w", err)
	}
	return client.New(client.Options{Credentials: user, TLS: tlsConfig, Dialer: r.dialer}), nil
}

// words turns maxRetries into max-retries.
func words(name string) string {
	var b strings.Builder
	for _, c := range name {
		if unicode.IsUpper(c) {
			b.WriteByte('-')
		}
		b.WriteRune(unicode.ToLower(c))
	}
	return b.String()
}

var argumentShorthands = map[string]string{"topic": "t", "group": "g", "file": "f"}

func (r *runner) newCommand(verb string, op ops.Operation) *cobra.Command {
	cmd := &cobra.Command{Use: verb, Short: op.Summary,
		Example: strings.TrimRight("  skylark admin "+op.Name+" "+op.Example, " ")}
	args := op.NewArgs()
	var positional []ops.Param
	for _, p := range ops.Params(args) {
		if p.Arg != "" {
			cmd.Use, positional = cmd.Use+" "+p.Arg, append(positional, p)
			name := strings.ToLower(p.Arg) // people who know mqadmin or kubectl expect flags
			cmd.Flags().VarP(p, name, argumentShorthands[name], "an alternative to the argument "+p.Arg)
		} else if f := cmd.Flags().VarPF(p, words(p.Name), p.Short, p.Help); p.Type() == "bool" {
			f.NoOptDefVal = "true"
		}
	}
	if op.Changes {
		cmd.Flags().BoolVar(&r.dryRun, "dry-run", false, "check and show the change without making it")
		cmd.Flags().BoolVarP(&r.yes, "yes", "y", false, "do not ask before a destructive change")
	}
	cmd.ValidArgsFunction = func(cmd *cobra.Command, given []string, _ string) ([]string, cobra.ShellCompDirective) {
		return r.complete(cmd, positional[min(len(given), len(positional)):])
	}
	run := func(given []string) error {
		positional = slices.DeleteFunc(positional, func(p ops.Param) bool { return cmd.Flags().Changed(strings.ToLower(p.Arg)) })
		if len(given) != len(positional) {
			return ops.Invalidf("usage: %s\nfor example:\n%s", cmd.UseLine(), cmd.Example)
		}
		for i, p := range positional {
			if err := p.Set(given[i]); err != nil {
				return ops.Invalidf("%s: %w", p.Arg, err)
			}
		}
		if err := r.readInput(args); err != nil {
			return ops.Invalidf("%w", err)
		}
		target, err := r.connect()
		if err != nil {
			return err
		}
		defer target.Client.Close()
		if op.Changes {
			r.sayContext()
		}
		return r.run(cmd.Context(), target, op, args)
	}
	cmd.RunE = func(_ *cobra.Command, given []string) error { return withExitCode(run(given)) }
	return cmd
}

// readInput replaces a file's name, or "-" for standard input, by the content.
func (r *runner) readInput(args any) (err error) {
	switch a := args.(type) {
	case *ops.ApplyArgs:
		a.Manifest, err = r.read(a.Manifest)
	case *ops.ImportArgs:
		err = r.openLines(a)
	case *ops.SendArgs:
		if a.Body == "-" {
			a.Body, err = r.read("-")
		}
	case interface{ Pages() *ops.Paging }: // a cursor over many queues is too long for an argument
		err = r.readIfDash(&a.Pages().Cursor)
	case *ops.UserSpec:
		err = r.readIfDash(&a.Password)
	case interface{ Login() *ops.SourceLogin }:
		l := a.Login()
		err = r.readIfDash(&l.SecretKey)
		for _, file := range []*string{&l.CA, &l.Cert, &l.Key} {
			if *file != "" && err == nil {
				*file, err = r.read(*file)
			}
		}
	}
	return err
}

func (r *runner) readIfDash(value *string) (err error) {
	if *value == "-" {
		if *value, err = r.read("-"); err == nil { // Notepad and PowerShell write a byte order mark, or UTF-16
			*value, _, err = transform.String(wide.BOMOverride(transform.Nop), *value)
		}
		*value = strings.TrimRight(*value, "\r\n")
	}
	return err
}

func (r *runner) read(name string) (string, error) {
	in := r.term.In
	if name == "-" {
		name = "the standard input"
	} else {
		f, err := os.Open(name)
		if err != nil {
			return "", err
		}
		defer f.Close()
		in = f
	}
	data, err := io.ReadAll(io.LimitReader(in, ops.MaxManifestBytes+1))
	if err == nil && (len(data) == 0 || len(data) > ops.MaxManifestBytes) {
		err = fmt.Errorf("%s is empty, or larger than %d MiB", name, ops.MaxManifestBytes>>20)
	}
	return string(data), err
}

// complete offers values for the first of the arguments that are still missing.
func (r *runner) complete(cmd *cobra.Command, missing []ops.Param) (names []string, _ cobra.ShellCompDirective) {
	target, err := r.connect()
	if err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	defer target.Client.Close()
	switch {
	case len(missing) == 0:
	case missing[0].Arg == "FILE":
		return nil, cobra.ShellCompDirectiveDefault
	case missing[0].Arg == "KEY":
		names = ops.SettingNames()
	case missing[0].Arg == "TOPIC":
		names = ops.NewSession(target).TopicNames(cmd.Context(), false)
	case missing[0].Arg == "GROUP":
		names = ops.NewSession(target).GroupNames(cmd.Context())
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}
