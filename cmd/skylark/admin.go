package main

import (
	"context"
	"os"
	"os/signal"
	"strconv"
	"syscall"

	"golang.org/x/term"

	"skylark/internal/tool/cli"
	"skylark/internal/tool/mqadmin"
)

// exitStatus ends a command that has reported its outcome itself.
type exitStatus int

func (s exitStatus) Error() string { return "exit status " + strconv.Itoa(int(s)) }

// interruptible runs a tool. The first signal cancels its context, and the second ends the process.
func interruptible(tool func(context.Context) int) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop)
	return exitStatus(tool(ctx))
}

func runCLI(args []string, siblings ...string) error {
	terminal := cli.Terminal{In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Interactive: term.IsTerminal(int(os.Stdin.Fd()))}
	return interruptible(func(ctx context.Context) int { return cli.Main(ctx, args, terminal, siblings...) })
}

func runAdmin(args []string) error { return runCLI(append([]string{"admin"}, args...)) }

// runCompletion answers the script of `skylark admin completion`.
func runCompletion(args []string) error {
	var siblings []string
	for _, c := range commands {
		if c.name != "admin" {
			siblings = append(siblings, c.name)
		}
	}
	return runCLI(args, siblings...)
}

func runMqadmin(args []string) error {
	return interruptible(func(ctx context.Context) int { return mqadmin.Main(ctx, args, os.Stdout, os.Stderr) })
}
