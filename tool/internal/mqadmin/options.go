package mqadmin

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"skylark/client"
	"skylark/internal/cmdline/clientflags"
	"skylark/internal/ops"
	"skylark/internal/textenc"
	"skylark/tool/internal/cli"
)

// optionSyntax is short:long, then optionally /kind, then ! for a required option or =default. A switch takes no value.
// The kinds cluster, broker and addr select the brokers.
var optionSyntax = regexp.MustCompile(`^(\w*):(\w+)(?:/(int|long|bool|time|switch|cluster|broker|addr))?(!)?(?:=(.+))?$`)

// brokerOrCluster are the options of a command that needs one of the two.
const brokerOrCluster = "b:brokerAddr/addr c:clusterName/cluster "

// options are checked values by long name.
type options map[string]string

func (o options) has(name string) bool     { _, ok := o[name]; return ok }
func (o options) text(name string) string  { return o[name] }
func (o options) on(name string) bool      { return strings.EqualFold(o[name], "true") }
func (o options) number(name string) int32 { return int32(o.long(name)) }

func (o options) long(name string) int64 {
	n, _ := strconv.ParseInt(o[name], 10, 64) // 0 if it is not given
	return n
}

// optional returns nil if a number is not given.
func optional[N ~int32 | ~int64](o options, name string) *N {
	if !o.has(name) {
		return nil
	}
	return new(N(o.long(name)))
}

func (o options) set(name, kind, value string, t *ops.Target) (err error) {
	o[name] = strings.TrimSpace(value)
	switch value = o[name]; kind {
	case "int":
		_, err = strconv.ParseUint(value, 10, 31)
	case "long":
		_, err = strconv.ParseUint(value, 10, 63)
	case "bool":
		if !o.on(name) && !strings.EqualFold(value, "false") {
			err = errors.New("want true or false")
		}
	case "time":
		if value != "-1" { // the end of a queue
			_, err = ops.ParseTime(value, time.Now())
		}
	case "cluster":
		t.Cluster = value
	case "broker":
		t.Broker = value
	case "addr":
		t.Direct = value
	}
	return err
}

// allOptions adds those that every command takes.
func (cmd command) allOptions() string {
	if strings.Contains(cmd.options, "timeoutMillis") {
		return cmd.options + " n:namesrvAddr"
	}
	return cmd.options + " n:namesrvAddr :timeoutMillis/int"
}

// parse returns a target whose client the caller closes.
func (cmd command) parse(args []string, help io.Writer) (o options, t ops.Target, err error) {
	o = options{}
	f := flag.NewFlagSet(cmd.name, flag.ContinueOnError)
	f.SetOutput(io.Discard)
	security := clientflags.AddStandard(f)
	usage, required := "usage: mqadmin "+cmd.name+"\n"+cmd.about+"\n", []string{}
	for spec := range strings.FieldsSeq(cmd.allOptions()) {
		m := optionSyntax.FindStringSubmatch(spec)
		short, long, kind, note := cmp.Or(m[1], m[2]), m[2], m[3], ""
		define, arg := f.Func, " <arg>"
		if kind == "switch" {
			define, arg = f.BoolFunc, ""
		}
		for _, name := range slices.Compact([]string{short, long}) {
			define(name, "", func(value string) error { return o.set(long, kind, value, &t) })
		}
		if m[4] != "" {
			required, note = append(required, long), "required"
		} else if m[5] != "" {
			o[long], note = m[5], "default "+m[5]
		}
		usage += fmt.Sprintf(" %-45s %s\n", "-"+short+",--"+long+arg, note)
	}
	if err = f.Parse(args); errors.Is(err, flag.ErrHelp) {
		fmt.Fprint(help, usage)
		return nil, t, err
	}
	if missing := slices.DeleteFunc(required, o.has); err == nil && f.NArg() > 0 {
		err = fmt.Errorf("%q belongs to no option", f.Arg(0))
	} else if err == nil && len(missing) > 0 {
		err = fmt.Errorf("missing required options: %s", strings.Join(missing, ", "))
	} else if err == nil && strings.HasPrefix(cmd.options, brokerOrCluster) && t.Direct+t.Cluster == "" {
		err = errors.New("give -b or -c")
	} else if err == nil && o.has("clusterName") && t.Cluster == "" { // an unset variable must not select all clusters
		err = errors.New("the cluster's name is empty")
	}
	if err != nil {
		return nil, t, ops.Invalidf("%v\n%s", err, usage)
	}
	err = connect(&t, o, security)
	return o, t, err
}

func connect(t *ops.Target, o options, security *clientflags.Flags) error {
	user, tlsConfig, err := security.Load()
	if err == nil && user.AccessKey == "" {
		user, err = toolsUser()
	}
	if err != nil {
		return ops.Invalidf("%w", err)
	}
	if tlsConfig == nil && strings.Contains(os.Getenv("JAVA_OPT")+os.Getenv("JAVA_OPT_EXT"), "-Dtls.enable=true") {
		return ops.Invalidf("JAVA_OPT asks for TLS; use the --tls options, or a profile in $%s", clientflags.ProfileEnv)
	}
	if t.NameServers, err = cli.NameServers(cmp.Or(o.text("namesrvAddr"), o.text("nameserverAddr"))); err != nil {
		return err
	}
	timeout := cmp.Or(time.Duration(o.long("timeoutMillis"))*time.Millisecond, ops.DefaultTimeout)
	t.User, t.Client = user, ops.NewClient(ops.Dialer(tlsConfig), timeout)
	return nil
}

// readText reads a YAML or JSON file as UTF-8.
func readText(name string) ([]byte, error) {
	data, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	text, err := textenc.DecodeYAML(string(data))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return []byte(text), nil
}

// toolsUser reads $ROCKETMQ_HOME/conf/tools.yml, if there is one.
func toolsUser() (client.Credentials, error) {
	home := os.Getenv("ROCKETMQ_HOME")
	name := filepath.Join(home, "conf", "tools.yml")
	data, err := readText(name)
	if home == "" || errors.Is(err, os.ErrNotExist) {
		return client.Credentials{}, nil
	}
	var file map[string]string
	if err == nil && (yaml.Unmarshal(data, &file) != nil || (file["accessKey"] == "") != (file["secretKey"] == "")) {
		err = fmt.Errorf("%s is not YAML with accessKey and secretKey", name) // the parser's error could quote the secret
	}
	return client.Credentials{AccessKey: file["accessKey"], SecretKey: file["secretKey"]}, err
}
