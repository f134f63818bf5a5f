package serve

import (
	"io"
	"os"
	"path/filepath"

	"gopkg.in/natefinch/lumberjack.v2"
)

// logDirVariable names a directory for copies of the log. The scripts in bin/ set it to RocketMQ's.
const logDirVariable = "SKYLARK_LOG_DIR"

// Each server keeps one file of at most logFileMiB, and the one before.
const logFileMiB = 16

// logWriter returns standard error, together with the files in which RocketMQ's guides look for a server's log.
func (f *flags) logWriter() io.Writer {
	all, dir := copies{f.cmd.ErrOrStderr()}, os.Getenv(logDirVariable)
	if dir == "" || f.print || f.important || os.MkdirAll(dir, 0o755) != nil {
		return all[0]
	}
	names := []string{f.cmd.Name()}
	if f.proxy {
		names = append(names, "proxy")
	}
	for _, name := range names {
		all = append(all, &lumberjack.Logger{Filename: filepath.Join(dir, name+".log"), MaxSize: logFileMiB, MaxBackups: 1})
	}
	return all
}

// copies is an io.MultiWriter that goes on after an error, since a file may be read-only or its disk full.
type copies []io.Writer

func (c copies) Write(p []byte) (int, error) {
	for _, w := range c[1:] {
		_, _ = w.Write(p)
	}
	return c[0].Write(p)
}
