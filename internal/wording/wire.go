package wording

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"skylark/codec"
)

// Flag is the bit of a request that asks for phrases. RocketMQ ignores it. Unlike a field, it costs a send no search.
const Flag int32 = 1 << 9

// Field has the phrases of a response as a JSON list of at most maxFieldBytes.
const Field = "skylarkPhrases"

const maxFieldBytes = 32 << 10

// english returns the text of a phrase, or "" for a malformed one. Each argument is shorter, so phrases form no cycle.
func (p Phrase) english() string {
	parts := strings.Split(p.ID, "{}")
	if len(parts) != len(p.Args)+1 {
		return ""
	}
	for i, arg := range p.Args {
		parts[i] += arg
	}
	if text := strings.Join(parts, ""); !slices.Contains(p.Args, text) {
		return text
	}
	return ""
}

// texts returns what Textf and what Countf write for a phrase, or nothing for a malformed one.
func (p Phrase) texts() []string {
	plain := p.english()
	if plain == "" || len(p.Args) == 0 {
		return nil
	}
	p.ID = singular(p.ID, func(prefix string) []string { return p.Args[:strings.Count(prefix, "{}")] })
	return []string{plain, p.english()}
}

// Attach returns resp with the phrases of texts, an error or a Table, if req asks for them. It takes only those whose
// whole text is in the remark or the JSON body, so the field reveals nothing that was cut off or left out.
func Attach(req, resp *codec.Command, texts any) *codec.Command {
	if texts == nil || req.Flag&Flag == 0 {
		return resp
	}
	all, list := Table{}, []byte(nil)
	all.Add(texts)
	for _, text := range slices.Sorted(maps.Keys(all)) {
		p := all[text]
		item, _ := json.Marshal(p) // strings cannot fail
		quoted, _ := json.Marshal(text)
		if len(list)+len(item)+len(",]") <= maxFieldBytes && slices.Contains(p.texts(), text) &&
			(strings.Contains(resp.Remark, text) || bytes.Contains(resp.Body, quoted[1:len(quoted)-1])) {
			list = append(append(list, ','), item...)
		}
	}
	if list != nil {
		resp.Set(Field, "["+string(list[1:])+"]")
	}
	return resp
}

// Quote adds the phrases of a refusal to its error, for a server that passes the remark on. resp may be nil.
func Quote(resp *codec.Command, err error) error {
	if resp == nil || err == nil {
		return err
	}
	t := Textf("%w", err)
	t.quoted = Read(resp)
	return t
}

// Read returns the well-formed phrases of a response.
func Read(resp *codec.Command) Table {
	all, list := Table{}, []Phrase(nil)
	if field := resp.Get(Field); len(field) <= maxFieldBytes && json.Unmarshal([]byte(field), &list) == nil {
		for _, p := range list {
			for _, text := range p.texts() {
				all[text] = p
			}
		}
	}
	return all
}
