package ops

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// ListArgs select a page of a list.
type ListArgs struct {
	Search string `json:"search" short:"s" help:"only entries that contain this text"`
	Offset int    `json:"offset" help:"entries to skip"`
	Limit  int    `json:"limit" help:"maximum number of entries to show; 0 for all"`
}

// Page is a part of a list.
type Page[T any] struct {
	Items []T `json:"items"`
	Total int `json:"total" table:"-"`
}

func (a ListArgs) matches(texts ...string) bool {
	return a.Search == "" || strings.Contains(strings.ToLower(strings.Join(texts, "\n")), strings.ToLower(a.Search))
}

func pageOf[T any](a ListArgs, all []T) *Page[T] {
	items := all[min(a.Offset, len(all)):]
	if a.Limit > 0 {
		items = items[:min(a.Limit, len(items))]
	}
	return &Page[T]{append([]T{}, items...), len(all)}
}

// sortKeys give the figures by which a list can be sorted.
type sortKeys[T any] map[string]func(T) float64

// order puts the largest figure first, and equal ones by name.
func (keys sortKeys[T]) order(key string, reverse bool, name func(T) string) (func(a, b T) int, error) {
	figure := keys[key]
	if key == "name" {
		figure = func(T) float64 { return 0 }
	} else if figure == nil {
		return nil, Invalidf("cannot sort by %q; want name, %s", key, strings.Join(slices.Sorted(maps.Keys(keys)), ", "))
	}
	return func(a, b T) int {
		if reverse {
			a, b = b, a
		}
		return cmp.Or(cmp.Compare(figure(b), figure(a)), cmp.Compare(name(a), name(b)))
	}, nil
}
