package ops

import (
	"errors"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"skylark/internal/nearest"
	"skylark/internal/textenc"
	"skylark/internal/yamlsize"
)

// manifestEntry is a *TopicSpec, *GroupSpec, *UserLimits or *SettingSpec with its place in the file.
type manifestEntry struct {
	line int
	spec any
}

// maxEntryValues bounds the keys and values of an entry, with its aliases written out.
const maxEntryValues = 1000

// manifestReader gathers the entries of a file.
type manifestReader struct {
	topics, groups, users, settings []manifestEntry

	problems []error
	lines    map[string]int // of each entry, by kind, name and brokers
	values   int            // how many more the entries may have: aliases must not make much of a small file
}

// parseManifest reads all documents of a file. Topics come before groups. It gives up after maxProblems.
func parseManifest(text string) ([]manifestEntry, []error) {
	entries, problems := parseInCuts(text, cutAfterMarks)
	if len(problems) > 0 {
		text, _ = textenc.DecodeYAML(text) // its error is among the problems
		problems[0] = errorf("%w%s", problems[0], textenc.BlankHint(text))
	}
	return entries, problems
}

func parseInCuts(text string, afterMarks int) ([]manifestEntry, []error) {
	text, err := textenc.DecodeYAML(text)
	if err != nil {
		return nil, []error{err}
	}
	cut, err := cutManifest(text, afterMarks)
	if err != nil {
		return nil, []error{err}
	}
	r := manifestReader{values: 100*maxEntryValues + len(text), lines: map[string]int{}}
	decoder := yaml.NewDecoder(strings.NewReader(cut.out.String()))
	for sections := 0; len(r.problems) <= maxProblems; {
		var node yaml.Node
		if err := decoder.Decode(&node); errors.Is(err, io.EOF) && sections == 0 {
			return nil, []error{errors.New("the file has neither topics nor groups")}
		} else if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, append(r.problems, cut.restoreLine(err))
		}
		if err := cut.checkSeam(node.Content[0]); err != nil {
			return nil, append(r.problems, err)
		}
		cut.restoreLines(&node)
		if err := r.addDocument(node.Content[0]); err != nil {
			return nil, append(r.problems, err)
		}
		sections += len(node.Content[0].Content)
	}
	return slices.Concat(r.topics, r.groups, r.users, r.settings), r.problems
}

func (r *manifestReader) addDocument(node *yaml.Node) error {
	if r.values -= yamlsize.Values(node, r.values); r.values < 0 {
		return errorf("line %d: aliases stand for more values than the file has bytes", node.Line)
	}
	if node.Kind == yaml.MappingNode && len(node.Content) > maxEntryValues { // the library compares all keys with each other
		return errorf("line %d: want only the keys topics, groups, users and settings", node.Line)
	}
	var doc struct {
		Topics   []yaml.Node `yaml:"topics"`
		Groups   []yaml.Node `yaml:"groups"`
		Users    []yaml.Node `yaml:"users"`
		Settings []yaml.Node `yaml:"settings"`
	}
	if err := decodeStrictly(node, &doc); err != nil {
		return err
	}
	r.topics = appendEntries[TopicSpec](r, r.topics, doc.Topics)
	r.groups = appendEntries[GroupSpec](r, r.groups, doc.Groups)
	r.users = appendEntries[UserLimits](r, r.users, doc.Users)
	r.settings = appendEntries[SettingSpec](r, r.settings, doc.Settings)
	return nil
}

// appendEntries reads items as specs of type S. It leaves out those that it adds to the problems.
func appendEntries[S any](r *manifestReader, entries []manifestEntry, items []yaml.Node) []manifestEntry {
	for _, item := range items {
		e := manifestEntry{item.Line, new(S)}
		if len(r.problems) > maxProblems {
			break
		} else if err := e.fill(&item); err != nil {
			r.problems = append(r.problems, err)
		} else if what := e.label(); r.lines[what.Error()] > 0 {
			r.problems = append(r.problems, errorf("line %d: line %d already has %s", e.line, r.lines[what.Error()], what))
		} else {
			entries, r.lines[what.Error()] = append(entries, e), e.line
		}
	}
	return entries
}

// label names the topic or group, with its brokers if it has any.
func (e manifestEntry) label() *phrase {
	var what *phrase
	var brokers []string
	switch spec := e.spec.(type) {
	case *TopicSpec:
		what, brokers = phrasef("topic %s", spec.Name), spec.Brokers
	case *GroupSpec:
		what, brokers = phrasef("group %s", spec.Name), spec.Brokers
	case *SettingSpec:
		what, brokers = phrasef("setting %s", spec.Name), spec.Brokers
	case *UserLimits:
		what, brokers = phrasef("user %s", spec.Name), spec.Brokers
	}
	if len(brokers) == 0 {
		return what
	}
	return phrasef("%s on %s", what, strings.Join(brokers, ", "))
}

func (e manifestEntry) fill(node *yaml.Node) error {
	if yamlsize.Values(node, maxEntryValues) > maxEntryValues {
		return errorf("line %d: the entry has more than %d keys and values", e.line, maxEntryValues)
	}
	if err := decodeStrictly(node, e.spec); err != nil {
		return err
	}
	if err := checkParams(e.spec); err != nil {
		return errorf("line %d: %w", e.line, err)
	}
	return nil
}

// decodeStrictly fills a struct. It refuses unknown keys and fractions, which the library would drop.
func decodeStrictly(node *yaml.Node, into any) error {
	var keys []string
	for _, f := range reflect.VisibleFields(reflect.TypeOf(into).Elem()) {
		key, _, _ := strings.Cut(f.Tag.Get("yaml"), ",")
		keys = append(keys, key)
	}
	if tag := node.ShortTag(); tag != "!!map" && tag != "!!null" {
		return errorf("line %d: want keys with values, such as %s", node.Line, keys[0])
	}
	if line := emptyKey(node); line > 0 {
		return errorf("line %d: a key is empty", line)
	}
	var fields map[string]yaml.Node // with merged keys resolved
	if err := node.Decode(&fields); err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		switch value := fields[key]; {
		case !slices.Contains(keys, key):
			return errorf("line %d: unknown key %q%s", value.Line, key, nearest.HintText(key, keys))
		case key != "name" && value.ShortTag() == "!!float":
			return errorf("line %d: %s is not a whole number", value.Line, value.Value)
		}
	}
	for i, key := range keys {
		if value, given := fields[key]; given {
			if err := decodeField(key, value, reflect.ValueOf(into).Elem().Field(i)); err != nil {
				return err
			}
		}
	}
	return nil
}

// decodeField takes numbers and booleans in quotes too, as templates write them.
func decodeField(key string, node yaml.Node, field reflect.Value) error {
	p, line := Param{value: field}, node.Line
	if node.Alias != nil {
		node = *node.Alias
	}
	err := node.Decode(field.Addr().Interface())
	wrong, ok := errors.AsType[*yaml.TypeError](err)
	switch kind := p.Type(); {
	case !ok:
		return err
	case !strings.Contains(wrong.Errors[0], "cannot unmarshal"):
		return errors.New(strings.Join(wrong.Errors, "\n"))
	case kind == "int" || kind == "bool":
		if err = p.Set(node.Value); err == nil {
			return nil
		} else if node.Kind == yaml.ScalarNode {
			err = errorf("%w, not %.100q", err, node.Value)
		}
	case kind == "list":
		err = errors.New("want a list, such as [a, b] or lines that begin with a dash")
	case kind == "pairs":
		err = errors.New("want keys with one value each")
	default:
		err = errors.New("want a single value")
	}
	return errorf("line %d: %s: %w", line, key, err)
}

// emptyKey returns the line of a key that is null, also among merged keys and attributes, or 0. The library would drop it.
func emptyKey(node *yaml.Node) int {
	if node.Kind == yaml.AliasNode {
		return 0 // its anchor is checked where it stands
	}
	for i, child := range node.Content {
		if node.Kind == yaml.MappingNode && i%2 == 0 && child.ShortTag() == "!!null" {
			return child.Line
		} else if line := emptyKey(child); line > 0 {
			return line
		}
	}
	return 0
}
