package main

import (
	"os"

	"skylark/internal/tool/storetool"
)

// runStore runs an offline tool. It ends the process itself, because its exit codes tell what was found.
func runStore(args []string) error {
	os.Exit(storetool.Main(args, os.Stdin, os.Stdout, os.Stderr))
	return nil
}
