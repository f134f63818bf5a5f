package ops

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Phrase is an English text as a message id with arguments. The id is the text with {} in place of each argument.
// An argument may be the English form of another phrase. A text without arguments is its own id.
type Phrase struct {
	ID   string   `json:"id"`
	Args []string `json:"args"`
}

// phrase is a text that remembers how it was formatted.
type phrase struct {
	error
	format string
	args   []any
}

func (p *phrase) Unwrap() error { return p.error }

// phrasef formats a part of another text.
func phrasef(format string, args ...any) *phrase {
	return &phrase{fmt.Errorf(format, args...), format, args}
}

// joinPhrase is a list with each item as an argument.
func joinPhrase[T any](items []T, separator string) *phrase {
	verbs, args := make([]string, len(items)), make([]any, len(items))
	for i, item := range items {
		verbs[i], args[i] = "%v", item
	}
	return phrasef(strings.Join(verbs, separator), args...)
}

// errorf is fmt.Errorf for an error that the console translates.
func errorf(format string, args ...any) error { return phrasef(format, args...) }

// textf is fmt.Sprintf for a text that the console translates.
func (s *Session) textf(format string, args ...any) string { return s.text(phrasef(format, args...)) }

// text returns the English form of an error or a phrase for a result, and keeps its ids for Phrases.
func (s *Session) text(err error) string {
	s.phrases.LoadOrStore(err.Error(), err)
	return err.Error()
}

// Phrases returns the ids and arguments of the session's texts and of err, by their English form.
func (s *Session) Phrases(err error) map[string]Phrase {
	all := map[string]Phrase{}
	collectPhrases(all, err)
	if s.Direct != "" { // the only broker that can lack a name
		collectPhrases(all, namelessBroker(s.Direct))
	}
	for _, p := range s.phrases.Range {
		collectPhrases(all, p)
	}
	return all
}

func collectPhrases(all map[string]Phrase, value any) {
	switch v := value.(type) {
	case kindError:
		collectPhrases(all, v.error)
	case *phrase:
		for _, arg := range v.args {
			collectPhrases(all, arg)
		}
		if p := v.split(); !slices.Contains(p.Args, v.Error()) { // a mere wrapper would hide the id of its argument
			all[v.Error()] = p
		}
	case interface{ Unwrap() error }:
		collectPhrases(all, v.Unwrap())
	case interface{ Unwrap() []error }: // errors.Join puts each on a line
		collectPhrases(all, joinPhrase(v.Unwrap(), "\n"))
	}
}

var formatVerb = regexp.MustCompile(`(%[-+#.\d]*)(?:\[([1-9]\d*)\])?([a-zA-Z%])`)

func (p *phrase) split() Phrase {
	args, next := []string{}, 0
	id := formatVerb.ReplaceAllStringFunc(p.format, func(verb string) string {
		parts := formatVerb.FindStringSubmatch(verb)
		if index, err := strconv.Atoi(parts[2]); err == nil {
			verb, next = parts[1]+parts[3], index-1
		}
		if verb == "%%" || next >= len(p.args) {
			return verb[1:]
		}
		args = append(args, fmt.Sprintf(strings.Replace(verb, "w", "v", 1), p.args[next]))
		next++
		return "{}"
	})
	return Phrase{id, args}
}
