package cli

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"skylark/internal/cmdline"
	"skylark/internal/cmdline/clientflags"
	"skylark/internal/ops"
)

// enterContext fills in what the flags leave open. hasServers says that the command names its servers without -n.
func (r *runner) enterContext(hasServers bool) error {
	c, err := clientflags.UserContexts().Choose(r.context, hasServers || r.namesrv != "")
	if err != nil {
		return ops.Invalidf("%w", err)
	}
	r.context, r.namesrv, r.cluster = c.Name, cmp.Or(r.namesrv, c.Namesrv), cmp.Or(r.cluster, c.Cluster)
	r.security.Enter(c)
	return nil
}

// sayContext names the context in which a command is about to change something.
func (r *runner) sayContext() {
	if r.context != "" {
		fmt.Fprintln(r.term.Err, "context:", r.context)
	}
}

func completeContext(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	return clientflags.UserContexts().Names(), cobra.ShellCompDirectiveNoFileComp
}

func (r *runner) newContexts() *cobra.Command {
	all := clientflags.UserContexts()
	verb := func(use, about, example string, names int, run func(name string) error) *cobra.Command {
		cmd := &cobra.Command{Use: use, Short: about, ValidArgsFunction: completeContext}
		cmd.Example = "  skylark admin context " + cmd.Name() + example
		cmd.RunE = func(_ *cobra.Command, given []string) error {
			if len(given) != names || slices.Contains(given, "") {
				return withExitCode(ops.Invalidf("usage: %s\nfor example:\n%s", cmd.UseLine(), cmd.Example))
			}
			if err := run(cmp.Or(given...)); errors.Is(err, clientflags.ErrNoContext) {
				return cmdline.Exit(ExitNotFound, err)
			} else if err != nil {
				return withExitCode(ops.Invalidf("%w", err))
			}
			return withExitCode(r.listContexts(all))
		}
		return posix(cmd)
	}
	var set *cobra.Command
	set = verb("set NAME", "Create or change a context, from -n, -c and the flags of credentials and TLS",
		" prod -n 10.0.0.1:9876 --access-key ops --secret-key - < secret.txt", 1,
		func(name string) error {
			return r.saveContext(all, name, set.Flags().Changed("cluster") && r.cluster == "")
		})
	set.Aliases = []string{"add"}
	top := cmdline.Parent("context", "Named clusters with their credentials", set,
		verb("list", "List the contexts", "", 0, func(string) error { return nil }),
		verb("use NAME", "Make a context the current one", " prod", 1, all.Use),
		verb("unset", "Stop using the current context", "", 0, all.Use),
		verb("delete NAME", "Delete a context", " prod", 1, all.Delete))
	refuseFlags(top, "context", "broker", "timeout")
	return posix(top)
}

func (r *runner) saveContext(all clientflags.Contexts, name string, allClusters bool) error {
	if slices.Contains(all.Names(), name) {
		r.context = name
	} else if r.namesrv == "" {
		return errors.New("a new context needs -n")
	}
	if err := cmp.Or(r.enterContext(true), r.readIfDash(r.security.SecretKey())); err != nil {
		return err
	}
	_, addrErr := NameServers(r.namesrv)
	if _, _, err := r.security.Load(); cmp.Or(addrErr, err) != nil {
		return cmp.Or(addrErr, err)
	}
	if allClusters {
		r.cluster = ""
	}
	return all.Save(clientflags.Context{Name: name, Namesrv: r.namesrv, Cluster: r.cluster}, r.security)
}

func (r *runner) listContexts(all clientflags.Contexts) error {
	page := ops.Page[clientflags.Context]{Items: []clientflags.Context{}}
	for _, name := range all.Names() {
		c, err := all.Get(name)
		if err != nil {
			fmt.Fprintln(r.term.Err, "warning:", cmdline.Printable(err.Error(), ""))
		}
		for _, env := range []string{clientflags.ContextEnv, "NAMESRV_ADDR"} {
			if c.Current && os.Getenv(env) != "" {
				fmt.Fprintf(r.term.Err, "warning: $%s is set, and comes before the current context\n", env)
			}
		}
		page.Items, page.Total = append(page.Items, c), page.Total+1
	}
	return r.print(&page)
}
