package config

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// javaOptionVariables are the variables whose options reach the JVM of a RocketMQ server. A later one wins.
var javaOptionVariables = []string{"JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "JAVA_OPT", "JAVA_OPT_EXT", "_JAVA_OPTIONS"}

// defaultProperties maps the system properties that change the default of a key to that key.
var defaultProperties = map[string]string{
	"rocketmq.namesrv.addr":                        "namesrvAddr",
	"rocketmq.namesrv.domain":                      "rmqAddressServerDomain",
	"rocketmq.namesrv.domain.subgroup":             "rmqAddressServerSubGroup",
	"rocketmq.home.dir":                            "rocketmqHome",
	"com.rocketmq.remoting.socket.sndbuf.size":     "serverSocketSndBufSize",
	"com.rocketmq.remoting.socket.rcvbuf.size":     "serverSocketRcvBufSize",
	"com.rocketmq.remoting.socket.backlog":         "serverSocketBacklog",
	"com.rocketmq.remoting.client.connect.timeout": "connectTimeoutMillis",
}

// ratioProperties maps the system properties that override a key in percent with a fraction to that key.
var ratioProperties = map[string]string{
	"rocketmq.broker.diskSpaceCleanForciblyRatio": "diskSpaceCleanForciblyRatio",
	"rocketmq.broker.diskSpaceWarningLevelRatio":  "diskSpaceWarningLevelRatio",
}

var (
	// jvmProperty matches the system properties of the JVM and of Netty, which need no warning.
	jvmProperty = regexp.MustCompile(`^(java|javax|jdk|sun|com\.sun|file|io\.netty)\.`)
	// optionWord matches a word, which may contain white space between quotes.
	optionWord = regexp.MustCompile(`(?:"[^"]*"|'[^']*'|\S)+`)
	noQuotes   = strings.NewReplacer(`"`, "", `'`, "")
)

// javaOptions are the settings found in -D options.
type javaOptions struct {
	defaults  []*File // the configuration file overrides these
	overrides []*File // these override the configuration file
	home      string  // user.home
}

// readJavaOptions translates the -D options in the environment and warns of those that it cannot apply.
func readJavaOptions(src Sources, sn snapshot, rep *report) (java javaOptions) {
	if src.Getenv == nil {
		return java
	}
	known := func(key string) bool { _, f := sn.field(key); return f != nil }
	for _, variable := range javaOptionVariables {
		defaults, overrides := &File{Name: variable}, &File{Name: variable}
		java.defaults, java.overrides = append(java.defaults, defaults), append(java.overrides, overrides)
		for _, e := range systemProperties(src.Getenv(variable)) {
			switch {
			case e.Key == "user.home" && !src.IgnoreHome:
				java.home = e.Value
			case e.Key == proxyFileProperty: // read by LoadProxyFile
			case known(defaultProperties[e.Key]):
				defaults.Entries = append(defaults.Entries, Entry{Key: defaultProperties[e.Key], Value: e.Value})
			case known(ratioProperties[e.Key]):
				overrides.Entries = append(overrides.Entries, Entry{Key: ratioProperties[e.Key], Value: percent(e.Value)})
			case known(e.Key) && strings.Contains(e.Key, "."),
				known(e.Key) && isProtectionSwitch(e.Key) && strings.EqualFold(e.Value, "true"):
				overrides.Entries = append(overrides.Entries, e)
			case !jvmProperty.MatchString(e.Key):
				rep.warnings = append(rep.warnings, Problem{File: variable, Key: "-D" + e.Key,
					Value: sn.mask(e.Key, e.Value), Msg: "this system property has no effect"})
			}
		}
	}
	return java
}

// systemProperties returns the -D options among options. It also finds them when all options stand in one pair of
// quotes, as environment files leave them.
func systemProperties(options string) (entries []Entry) {
	for _, word := range optionWord.FindAllString(options, -1) {
		for _, option := range strings.Split(" "+noQuotes.Replace(word), " -") {
			if property, ok := strings.CutPrefix(option, "D"); ok {
				key, value, _ := strings.Cut(property, "=")
				entries = append(entries, Entry{Key: key, Value: strings.TrimSpace(value)})
			}
		}
	}
	return entries
}

// percent turns "0.85" into "85". It returns other text unchanged.
func percent(fraction string) string {
	x, err := strconv.ParseFloat(fraction, 64)
	if err != nil {
		return fraction
	}
	return strconv.FormatFloat(math.Round(min(x, 1)*100), 'f', 0, 64)
}

// readTLSFile returns the TLS settings in the file that tls.config.file names, or nil if there is no such file.
func readTLSFile(sn snapshot, args *File, rep *report) *File {
	const key = "tls.config.file"
	name := pick[OwnConfig](sn).TlsConfigFile
	if _, e := lastEntry(append(slices.Clone(rep.sources), args), key); e != nil {
		name = e.Value
	}
	f, err := LoadFile(name)
	if isMissing(err) {
		if name != "" && name != DefaultOwnConfig().TlsConfigFile {
			rep.warn(key, name, "there is no such file")
		}
		return nil
	}
	if err != nil {
		rep.add(key, name, "cannot tell whether it asks for TLS: "+err.Error()+"; set "+key+" to nothing to skip it")
		return nil
	}
	// Java does not take the mode and the switch from this file, so they may ask for TLS here but not turn it off.
	f.Entries = slices.DeleteFunc(f.Entries, func(e Entry) bool {
		return !strings.HasPrefix(e.Key, "tls.") || e.Key == "tls.server.mode" && !strings.EqualFold(e.Value, "enforcing") ||
			e.Key == "tls.enable" && !strings.EqualFold(e.Value, "true")
	})
	return f
}

// isProtectionSwitch reports whether ignoring key=true would leave a server open.
func isProtectionSwitch(key string) bool {
	return key == "aclEnable" || key == "authenticationEnabled" || key == "authorizationEnabled" || key == "useTLS"
}
