package main

import (
	"strconv"
	"strings"

	"skylark/codec"
)

// requestName and responseName give Java's name of a code, or "" if it has none.
func requestName(code int) string  { return unlessNumber(codec.RequestCodeName(code), code) }
func responseName(code int) string { return unlessNumber(codec.ResponseCodeName(code), code) }

func unlessNumber(name string, code int) string {
	if name == strconv.Itoa(code) {
		return ""
	}
	return name
}

// kebab spells the name of a code for a file name.
func kebab(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", "-")) }
