package ops

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// maxPhrases keeps the response of a large plan from doubling.
const maxPhrases = 1000

// Phrase is an English text as a message id with arguments. The id is the text with {} in place of each argument.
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

// errorf is fmt.Errorf for an error that the console translates.
func errorf(format string, args ...any) error {
	return &phrase{fmt.Errorf(format, args...), format, args}
}

// textf is fmt.Sprintf for a text that the console translates.
func (s *Session) textf(format string, args ...any) string {
	text := fmt.Sprintf(format, args...)
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.phrases) < maxPhrases {
		s.phrases = append(s.phrases, &phrase{errors.New(text), format, args})
	}
	return text
}

// Phrases returns the ids and arguments of the session's texts and of err, by their English form.
func (s *Session) Phrases(err error) map[string]Phrase {
	all := map[string]Phrase{}
	collectPhrases(all, err)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.phrases {
		collectPhrases(all, p)
	}
	return all
}

var formatVerb = regexp.MustCompile(`(%[-+#.\d]*)(?:\[([1-9]\d*)\])?([a-zA-Z%])`)

func collectPhrases(all map[string]Phrase, value any) {
	switch p := value.(type) {
	case kindError:
		collectPhrases(all, p.error)
	case *phrase:
		args, next := []string{}, 0
		id := formatVerb.ReplaceAllStringFunc(p.format, func(verb string) string {
			parts := formatVerb.FindStringSubmatch(verb)
			if index, err := strconv.Atoi(parts[2]); err == nil {
				verb, next = parts[1]+parts[3], index-1
			}
			if verb == "%%" || next >= len(p.args) {
				return verb[1:]
			}
			arg := p.args[next]
			next++
			collectPhrases(all, arg)
			args = append(args, fmt.Sprintf(strings.Replace(verb, "w", "v", 1), arg))
			return "{}"
		})
		if strings.Trim(id, "{}:;= ") != "" { // a format without words has nothing to translate
			all[p.Error()] = Phrase{id, args}
		}
	}
}
