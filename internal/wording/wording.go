// Package wording keeps the message id and arguments of an English text, so that the console can translate it.
package wording

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// Phrase is an English text as a message id with arguments. The id is the text with {} in place of each argument.
// An argument may be the English form of another phrase. A text without arguments is its own id.
type Phrase struct {
	ID   string   `json:"id"`
	Args []string `json:"args"`
}

// Text is an error, or a part of another text, that knows its phrase and those of its arguments.
type Text struct {
	error
	phrase Phrase
	inner  []*Text
	quoted Table // from another server
}

// Unwrap leads to the operands of %w.
func (t *Text) Unwrap() error { return cmp.Or(errors.Unwrap(t.error), t.error) }

// Textf formats like fmt.Errorf. It formats each argument at once, so they may point into a buffer that is reused.
func Textf(format string, args ...any) *Text {
	t := &Text{error: fmt.Errorf(format, args...), phrase: split(format, args)}
	for _, arg := range args {
		if inner := find(arg); inner != nil {
			t.inner = append(t.inner, inner)
		}
	}
	return t
}

// counted matches a verb of fmt or a slot of an id, the ending of the plural that it counts, and a verb of English that
// depends on it.
var counted = regexp.MustCompile(`(?:%d|%\[\d\]v|\{\}) (?:(?:consumer|dead|more|unread|write) )?` +
	`(?:ack|byte|client|connection|group|letter|message|minute|offset|queue|record|retrie|subscription|topic|transaction)` +
	`(s)\b(?:(?: of the source| of topic (?:%s|\{\}))? (are|have|were|wait)\b)?`)

var singularVerbs = map[string]string{"are": "is", "have": "has", "were": "was", "wait": "waits"}

// singular returns a format or an id with a singular after each count of 1. argsOf gives the arguments of a prefix.
func singular(template string, argsOf func(prefix string) []string) string {
	text := template
	for _, m := range slices.Backward(counted.FindAllStringSubmatchIndex(template, -1)) {
		if args := argsOf(template[:m[2]]); len(args) == 0 || args[len(args)-1] != "1" {
			continue
		}
		if m[4] >= 0 {
			text = text[:m[4]] + singularVerbs[text[m[4]:m[5]]] + text[m[5]:]
		}
		if stem, ok := strings.CutSuffix(text[:m[2]], "retrie"); ok {
			text = stem + "retry" + text[m[3]:]
		} else {
			text = text[:m[2]] + text[m[3]:]
		}
	}
	return text
}

// Countf is Textf with a singular after each count of 1. The id keeps the plural, so one translation serves all counts.
func Countf(format string, args ...any) *Text {
	t := Textf(format, args...)
	if slices.Contains(t.phrase.Args, "1") {
		t.error = fmt.Errorf(singular(format, func(prefix string) []string { return split(prefix, args).Args }), args...)
	}
	return t
}

// Errorf is Countf as an error.
func Errorf(format string, args ...any) error { return Countf(format, args...) }

// Wrapf wraps kind as "kind: detail", where the detail has an id of its own.
func Wrapf(kind error, format string, args ...any) error {
	return Textf("%w: %v", kind, Countf(format, args...))
}

// Join is a list with each item as an argument.
func Join[T any](items []T, separator string) *Text {
	verbs, args := make([]string, len(items)), make([]any, len(items))
	for i, item := range items {
		verbs[i], args[i] = "%v", item
	}
	return Textf(strings.Join(verbs, separator), args...)
}

func find(value any) *Text {
	switch v := value.(type) {
	case *Text:
		return v
	case interface{ Template() (string, []any) }: // from codec, which cannot import this package
		format, args := v.Template()
		return Textf(format, args...)
	case interface{ Wording() error }: // an error that hides its cause from errors.Is
		return find(v.Wording())
	case interface{ Unwrap() error }:
		return find(v.Unwrap())
	case interface{ Unwrap() []error }: // errors.Join puts each on a line
		return Join(v.Unwrap(), "\n")
	}
	return nil
}

func split(format string, args []any) Phrase {
	id, values := make([]byte, 0, 128), make([]string, 0, len(args))
	for next := 0; ; {
		plain, rest, _ := strings.Cut(format, "%")
		end := strings.IndexFunc(rest, func(r rune) bool { return r == '%' || unicode.IsLetter(r) })
		if id = append(id, plain...); end < 0 {
			return Phrase{string(id), values}
		}
		flags, index, indexed := strings.Cut(rest[:end], "[")
		if indexed {
			next, _ = strconv.Atoi(strings.TrimSuffix(index, "]"))
			next--
		}
		if format = rest[end+1:]; rest[end] == '%' || next < 0 || next >= len(args) {
			id = append(id, rest[end])
			continue
		}
		verb := "%" + flags + strings.Replace(rest[end:end+1], "w", "v", 1)
		id, values, next = append(id, "{}"...), append(values, fmt.Sprintf(verb, args[next])), next+1
	}
}

// Table has phrases by their English form.
type Table map[string]Phrase

// Add adds the phrases of an error or of another Table.
func (all Table) Add(value any) {
	if other, ok := value.(Table); ok {
		maps.Copy(all, other)
	} else if t := find(value); t != nil {
		maps.Copy(all, t.quoted)
		for _, inner := range t.inner {
			all.Add(inner)
		}
		if !slices.Contains(t.phrase.Args, t.Error()) { // a mere wrapper would hide the id of its argument
			all[t.Error()] = t.phrase
		} else if len(t.inner) == 1 && strings.HasPrefix(t.inner[0].Error(), t.Error()) { // as with %.500s
			all.Cut(t.inner[0].Error(), len(t.Error()))
		}
	}
}

// Cut returns the first n bytes of a text. If the text has a phrase here, it adds one that ends at the same place.
func (all Table) Cut(text string, n int) string {
	whole, short := all[text], Phrase{}
	if n >= len(text) || whole.english() != text {
		return text[:min(n, len(text))]
	}
	text = text[:n]
	for i, plain := range strings.Split(whole.ID, "{}") {
		short.ID += plain[:min(n, len(plain))]
		if n -= len(plain); n <= 0 {
			break
		}
		arg := all.Cut(whole.Args[i], n)
		short.ID, short.Args, n = short.ID+"{}", append(short.Args, arg), n-len(arg)
	}
	if len(short.Args) > 0 && !slices.Contains(short.Args, text) {
		all[text] = short
	}
	return text
}

// Take moves the phrases of texts here, with those of their arguments.
func (all Table) Take(from Table, texts ...string) {
	for _, text := range texts {
		if p, ok := from[text]; ok {
			delete(from, text)
			all[text] = p
			all.Take(from, p.Args...)
		}
	}
}

// Sprintf formats a text and adds its phrases.
func (all Table) Sprintf(format string, args ...any) string {
	t := Countf(format, args...)
	all.Add(t)
	return t.Error()
}
