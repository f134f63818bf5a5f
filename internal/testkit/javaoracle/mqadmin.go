package javaoracle

import (
	"context"
	"errors"
	"os/exec"
	"strings"
)

// Mqadmin runs a command of Java's tool, with its files in dir, and returns what it prints. The tool's exit code is 0 even
// when a command fails, so a stack trace counts as the error.
func Mqadmin(ctx context.Context, cacheDir, version, dir string, args ...string) (string, error) {
	lib, err := Fetch(ctx, cacheDir, "rocketmq-tools", Group, version, "rocketmq-tools")
	if err != nil {
		return "", err
	}
	out, err := exec.CommandContext(ctx, "java", append([]string{"-Xmx128m", "-Duser.home=" + dir, "-Djava.io.tmpdir=" + dir,
		"-Drocketmq.home.dir=" + dir, "-cp", lib + "/*", "org.apache.rocketmq.tools.command.MQAdminStartup"},
		args...)...).CombinedOutput()
	if err == nil && strings.Contains(string(out), "Exception") {
		err = errors.New("javaoracle: mqadmin " + args[0] + " failed")
	}
	return string(out), err
}
