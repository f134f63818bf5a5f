package ops

import (
	"maps"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/wording"
)

// Phrase is an English text as a message id with arguments.
type Phrase = wording.Phrase

type phrase = wording.Text

// phrasef formats a part of another text.
func phrasef(format string, args ...any) *phrase { return wording.Countf(format, args...) }

func joinPhrase[T any](items []T, separator string) *phrase { return wording.Join(items, separator) }

// errorf is fmt.Errorf for an error that the console translates.
func errorf(format string, args ...any) error { return phrasef(format, args...) }

// textf is fmt.Sprintf for a text that the console translates.
func (s *Session) textf(format string, args ...any) string { return s.text(phrasef(format, args...)) }

// text returns the English form of an error or a phrase for a result, and keeps its ids for Phrases.
func (s *Session) text(err error) string {
	s.phrases.LoadOrStore(err.Error(), err)
	return err.Error()
}

// refusalIDs count only if a text quotes the refusal. Most are expected, such as one for each group that is offline.
type refusalIDs wording.Table

// keepPhrases keeps the ids that came with a response, and that of its client.ResponseError.
func (s *Session) keepPhrases(req, resp *codec.Command) {
	if field := resp.Get(wording.Field); resp.Code != codec.RespSuccess && resp.Remark != "" {
		ids, refusal := wording.Read(resp), client.Check(req, resp)
		ids.Add(refusal)
		s.phrases.LoadOrStore([2]string{refusal.Error(), field}, refusalIDs(ids))
	} else if field != "" {
		s.phrases.LoadOrStore(field, wording.Read(resp))
	}
}

// Phrases returns the ids and arguments of the session's texts and of err, by their English form.
func (s *Session) Phrases(err error) map[string]Phrase {
	all, refused := wording.Table{}, wording.Table{}
	all.Add(err)
	if s.Direct != "" { // the only broker that can lack a name
		all.Add(namelessBroker(s.Direct))
	}
	for _, p := range s.phrases.Range {
		if ids, ok := p.(refusalIDs); ok {
			maps.Copy(refused, ids)
		} else {
			all.Add(p)
		}
	}
	for _, p := range all { // Call makes each refusal an argument
		all.Take(refused, p.Args...)
	}
	return all
}
