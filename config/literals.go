package config

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

// literalMistakes are habits from other formats. Java takes such values literally and existing stores may depend on
// that, so the values are kept.
var literalMistakes = []struct {
	pattern *regexp.Regexp
	msg     string
}{
	{regexp.MustCompile(`#|\s(//|!|;\s*[^:\d\s][^:]*$)`), "the comment is part of the value; put it on a line of its own"},
	{regexp.MustCompile("^[\"'`“‘]|[\"'`”’]$"), "the quotes are part of the value"},
	{regexp.MustCompile(`\$[{(A-Za-z_]|^%\w+%[/\\]|\{\{`), "variables are not expanded"},
	{regexp.MustCompile(`^~`), "~ is not expanded to the home directory"},
	{regexp.MustCompile(`^=`), "the second = is part of the value"},
	{regexp.MustCompile(`\s[\w.]+\s*=`), "the next setting is part of the value; put it on a line of its own"},
	{regexp.MustCompile(`[\p{Cf}\x{a0}\x{3000}]`), "the value contains an invisible character"},
}

var windowsPath = regexp.MustCompile(`^[A-Za-z]:`)

// literalMistake explains how a value differs from what its author probably meant, or returns "".
func literalMistake(f *field, value string) string {
	if f.secret {
		return ""
	}
	for _, m := range literalMistakes {
		if m.pattern.MatchString(value) {
			return m.msg
		}
	}
	isName := strings.HasSuffix(f.key, "Name")
	switch {
	case isPathKey(f.key) && windowsPath.MatchString(value):
		return "a Windows path is a relative path here"
	case (isName || isPathKey(f.key)) && strings.TrimRight(value, ";,") != value:
		return "the punctuation at the end is part of the value"
	}
	return ""
}

func isASCII(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf })
}
