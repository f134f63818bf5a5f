package cmdline

import (
	"errors"
	"flag"
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
)

// parsed is what a parser has made of a command line.
type parsed struct {
	file, data   string
	print, quiet bool
	args         []string
}

// newTree declares `store verify`, whose parent has two of its flags, and the POSIX command `get`.
func newTree(p *parsed) *cobra.Command {
	verify := &cobra.Command{Use: "verify", Run: func(_ *cobra.Command, args []string) { p.args = append(p.args, args...) }}
	verify.Flags().StringVarP(&p.file, "file", "c", "", "")
	verify.Flags().BoolVarP(&p.print, "print", "p", false, "")
	store := Parent("store", "", verify)
	store.PersistentFlags().StringVar(&p.data, "data", "", "")
	store.PersistentFlags().BoolVar(&p.quiet, "quiet", false, "")
	return Root(store, &cobra.Command{Use: "get", Annotations: map[string]string{POSIX: ""}})
}

var spellings = map[string]string{
	"store verify -data d --c f -p":       "store verify --data=d --file=f --print",
	"store verify a=b -c= -p=false c=d":   "store verify a=b --file= --print=false c=d",
	"store verify -c -data -data -- -":    "store verify --file=-data --data=-- -",
	"store verify a -- -b c -quiet --":    "store verify a --quiet -- -b c",
	"store -data verify -quiet verify d":  "store verify --data=verify --quiet d",
	"store -c f -- verify -help":          "store verify --file=f --help",
	"store verify -cat":                   "store verify --cat",
	"store verify -test.v":                "store verify --test.v",
	"store verify -- a -data":             "store verify --data",
	"get -topic -- -a -b":                 "get -topic -- -a -b",
	"__complete store verify -data d -c":  "__complete store verify --data=d -c",
	"__complete store verify -data ./dir": "__complete store verify --data ./dir",
}

func TestNormalize(t *testing.T) {
	for line, want := range spellings {
		require.Equal(t, strings.Fields(want), normalize(newTree(&parsed{}), strings.Fields(line)), line)
	}
}

// parseAsReleased uses package flag, and goes on behind each argument.
func parseAsReleased(args []string) (p parsed, err error) {
	fs := flag.NewFlagSet("", flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	for name, value := range map[string]*string{"c": &p.file, "file": &p.file, "data": &p.data} {
		fs.StringVar(value, name, "", "")
	}
	for name, value := range map[string]*bool{"p": &p.print, "print": &p.print, "quiet": &p.quiet} {
		fs.BoolVar(value, name, false, "")
	}
	for {
		if err := fs.Parse(args); err != nil || fs.NArg() == 0 {
			return p, err
		}
		p.args, args = append(p.args, fs.Arg(0)), fs.Args()[1:]
	}
}

// The tree accepts and refuses the same lines as package flag, and reads the same values.
func FuzzNormalize(f *testing.F) {
	for line := range spellings {
		f.Add(strings.TrimPrefix(line, "store verify "))
	}
	f.Fuzz(func(t *testing.T, line string) {
		var got parsed
		args := strings.Split(line, " ")
		Main(t.Context(), newTree(&parsed{}), args, io.Discard, io.Discard) // must not panic
		code := Main(t.Context(), newTree(&got), append([]string{"store", "verify"}, args...), io.Discard, io.Discard)
		if want, err := parseAsReleased(args); err == nil {
			require.Zero(t, code)
			require.Equal(t, want, got)
		} else if !errors.Is(err, flag.ErrHelp) {
			require.Equal(t, ExitUsage, code)
		}
	})
}
