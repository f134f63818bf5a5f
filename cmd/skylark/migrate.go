package main

import (
	"os"

	"skylark/internal/tool/migratetool"
)

// runMigrate ends the process itself, because its exit codes tell what was found.
func runMigrate(args []string) error {
	os.Exit(migratetool.Main(args, os.Stdout, os.Stderr))
	return nil
}
