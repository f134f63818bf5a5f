package persist

import (
	"fmt"
	"reflect"
	"strings"
)

// checkTableNames finds a changed byte in the name of one of v's tables. The decoder skips unknown names, so such a file
// would be read as an empty table and then be overwritten.
func checkTableNames(data []byte, v any) error {
	value := reflect.ValueOf(v).Elem()
	if value.Kind() != reflect.Struct {
		return nil
	}
	for field, table := range value.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if kind := table.Kind(); kind != reflect.Map && kind != reflect.Slice || !table.IsNil() || name == "" {
			continue
		}
		for _, found := range topLevelStrings(data) {
			if differsInOneByte(found, name) {
				return fmt.Errorf("%q stands in the place of %q", found, name)
			}
		}
	}
	return nil
}

// topLevelStrings returns the quoted texts of the outermost object. fastjson's bare keys rule out encoding/json.
func topLevelStrings(data []byte) (texts [][]byte) {
	for depth, i := 0, 0; i < len(data); i++ {
		switch data[i] {
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		case '"':
			start := i + 1
			for i = start; i < len(data) && data[i] != '"'; i++ {
				if data[i] == '\\' {
					i++
				}
			}
			if depth == 1 && i < len(data) {
				texts = append(texts, data[start:i])
			}
		}
	}
	return texts
}

func differsInOneByte(a []byte, b string) bool {
	if len(a) != len(b) {
		return false
	}
	count := 0
	for i := range a {
		if a[i] != b[i] {
			count++
		}
	}
	return count == 1
}
