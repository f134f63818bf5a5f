package cmdline

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"
)

// ExitUsage is the exit code of every command for a wrong flag or argument.
const ExitUsage = 2

type exitError struct {
	error
	code int
}

func (e *exitError) Unwrap() error { return e.error }

// ErrReported is the error of a command that has printed its outcome itself.
var ErrReported = errors.New("see the output")

// Exit gives an error an exit code other than 1. It returns nil for the code 0.
func Exit(code int, err error) error {
	if code == 0 {
		return nil
	}
	return &exitError{err, code}
}

// Usagef returns an error about a flag or an argument.
func Usagef(format string, args ...any) error { return Exit(ExitUsage, fmt.Errorf(format, args...)) }

// ExitCode returns the exit code for a command's error, or for nil.
func ExitCode(err error) int {
	if e, ok := errors.AsType[*exitError](err); ok {
		return e.code
	} else if err != nil {
		return 1
	}
	return 0
}

// Printable escapes the characters with which users' text could control a terminal or forge a row, except those in keep.
func Printable(text, keep string) string {
	var b strings.Builder
	for _, c := range text {
		if unicode.IsGraphic(c) || strings.ContainsRune(keep, c) {
			b.WriteRune(c)
		} else {
			b.WriteString(strings.Trim(strconv.QuoteRune(c), "'"))
		}
	}
	return b.String()
}
