package ops

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"skylark/internal/nearest"
)

// manifestEntry is a *TopicSpec or a *GroupSpec with its place in the file.
type manifestEntry struct {
	line int
	spec any
}

// parseManifest reads all documents of a file.
func parseManifest(text string) (entries []manifestEntry, problems []error) {
	decoder := yaml.NewDecoder(strings.NewReader(text))
	for sections := 0; ; {
		var node yaml.Node
		if err := decoder.Decode(&node); errors.Is(err, io.EOF) && sections == 0 {
			return nil, []error{errors.New("the file has neither topics nor groups")}
		} else if errors.Is(err, io.EOF) {
			return entries, problems
		} else if err != nil {
			return nil, append(problems, err)
		}
		var doc struct {
			Topics []yaml.Node `yaml:"topics"`
			Groups []yaml.Node `yaml:"groups"`
		}
		if err := decodeStrictly(node.Content[0], &doc); err != nil {
			return nil, append(problems, err)
		}
		sections += len(node.Content[0].Content)
		for i, item := range slices.Concat(doc.Topics, doc.Groups) {
			e := manifestEntry{item.Line, &GroupSpec{}}
			if i < len(doc.Topics) {
				e.spec = &TopicSpec{}
			}
			if err := decodeStrictly(&item, e.spec); err != nil {
				problems = append(problems, err)
			} else {
				entries = append(entries, e)
			}
		}
	}
}

// decodeStrictly fills a struct. It refuses unknown keys and fractions, which the library would drop.
func decodeStrictly(node *yaml.Node, into any) error {
	var keys []string
	for _, f := range reflect.VisibleFields(reflect.TypeOf(into).Elem()) {
		key, _, _ := strings.Cut(f.Tag.Get("yaml"), ",")
		keys = append(keys, key)
	}
	if tag := node.ShortTag(); tag != "!!map" && tag != "!!null" {
		return fmt.Errorf("line %d: want keys with values, such as %s", node.Line, keys[0])
	}
	var fields map[string]yaml.Node // with merged keys resolved
	if err := node.Decode(&fields); err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		switch value := fields[key]; {
		case !slices.Contains(keys, key):
			return fmt.Errorf("line %d: unknown key %q%s", value.Line, key, nearest.Hint(key, keys))
		case key != "name" && value.ShortTag() == "!!float":
			return fmt.Errorf("line %d: %s is not a whole number", value.Line, value.Value)
		}
	}
	err := node.Decode(into)
	if wrong, ok := errors.AsType[*yaml.TypeError](err); ok {
		return errors.New(strings.Join(wrong.Errors, "\n"))
	}
	return err
}
