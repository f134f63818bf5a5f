package rig

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"skylark/internal/testkit/javaoracle"
	"skylark/internal/testkit/launch"
)

// Skylark is the Kind of the binary under test.
const Skylark = "skylark"

// Settings are the keys and values of a server's configuration.
type Settings = map[string]string

// Parse reads a list of key=value that is separated by white space.
func Parse(text string) Settings {
	all := Settings{}
	for word := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(word, "=")
		all[key] = value
	}
	return all
}

// Merge joins settings. Later ones win.
func Merge(list ...Settings) Settings {
	all := Settings{}
	for _, more := range list {
		maps.Copy(all, more)
	}
	return all
}

// Server describes a server, and holds its process once it is started. Another server on the same Dir takes over its data.
type Server struct {
	*launch.Process
	Role     string // namesrv, controller, broker or proxy
	Kind     string // a version of RocketMQ, or Skylark, which is the default
	Dir      string // holds ROLE.log, conf/ROLE.conf and the data
	Host     string // 127.0.0.1 if empty
	Port     int    // for a proxy that of gRPC
	Namesrv  string
	Settings Settings // override the addresses and paths that follow from the fields above

	// For Skylark only:
	Binary    string
	Args, Env []string
	Verbatim  bool // add no addresses and paths to Settings and Args
	Setsid    bool

	// For RocketMQ only, which also gets the defaults of package javaoracle:
	HeapMiB  int
	JVMFlags []string
	Logback  string // for 4.9, which needs this file; it logs nothing by default
}

func (s *Server) host() string { return cmp.Or(s.Host, "127.0.0.1") }
func (s *Server) isJava() bool { return s.Kind != "" && s.Kind != Skylark }

// Addr is where the server listens.
func (s *Server) Addr() string { return fmt.Sprint(s.host(), ":", s.Port) }

// Config returns all settings that Skylark is started with.
func (s *Server) Config() Settings {
	if s.Verbatim {
		return s.Settings
	}
	port := fmt.Sprint(s.Port)
	own := map[string]Settings{
		"namesrv": {"listenPort": port, "kvConfigPath": s.Dir + "/kvConfig.json",
			"configStorePath": s.Dir + "/namesrv.properties"},
		"controller": {"controllerDLegerGroup": "g", "controllerDLegerSelfId": "n0", "controllerDLegerPeers": "n0-" + s.Addr(),
			"controllerStorePath": s.Dir + "/controller"},
		"broker": {"listenPort": port, "haListenPort": fmt.Sprint(s.Port + 1), "brokerIP1": s.host(), "brokerIP2": s.host(),
			"storePathRootDir": s.Dir + "/store", "namesrvAddr": s.Namesrv},
		"proxy": {"grpcServerPort": port, "remotingListenPort": "0", "namesrvAddr": s.Namesrv},
	}
	return Merge(Settings{"bindAddress": s.host()}, own[s.Role], s.Settings)
}

// Launch starts the process, which the caller must end. RocketMQ listens when it returns; Skylark may not yet.
func (s *Server) Launch(ctx context.Context) (*launch.Process, error) {
	if err := os.MkdirAll(filepath.Join(s.Dir, "conf"), 0o755); err != nil {
		return nil, err
	}
	if s.isJava() {
		return s.launchJava(ctx)
	}
	args, settings := []string{s.Role}, s.Config()
	if s.Role == "proxy" { // its file would be JSON
		for key, value := range settings {
			args = append(args, key+"="+value)
		}
	} else if len(settings) > 0 {
		args = append(args, "-c", filepath.Join(s.Dir, "conf", s.Role+".conf"))
		if err := os.WriteFile(args[2], Properties(settings), 0o644); err != nil {
			return nil, err
		}
	}
	cmd := exec.Command(s.Binary, append(args, s.Args...)...)
	cmd.Env, cmd.SysProcAttr = s.Env, &syscall.SysProcAttr{Setsid: s.Setsid}
	return launch.Command(filepath.Join(s.Dir, s.Role+".log"), cmd)
}

func (s *Server) launchJava(ctx context.Context) (*launch.Process, error) {
	work, err := FindWorkDir()
	logback := cmp.Or(s.Logback, `<configuration><root level="OFF"/></configuration>`)
	if err = cmp.Or(err, os.WriteFile(s.Dir+"/conf/logback_"+s.Role+".xml", []byte(logback), 0o644)); err != nil {
		return nil, err
	}
	j := javaoracle.Server{Version: s.Kind, CacheDir: work, Dir: s.Dir, Bind: s.Host, Namesrv: s.Namesrv, NamesrvPort: s.Port,
		BrokerPort: s.Port, Properties: s.Settings, HeapMiB: s.HeapMiB, JVMFlags: s.JVMFlags}
	switch s.Role {
	case "namesrv":
		return j.StartNamesrv(ctx)
	case "controller":
		return j.StartController(ctx, s.Port)
	case "proxy":
		return j.StartProxy(ctx, s.Settings["rocketMQClusterName"], s.Port, s.Port+1)
	}
	return j.StartBroker(ctx)
}
