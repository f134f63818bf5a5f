package ops

import "strings"

// ListArgs select a page of a list.
type ListArgs struct {
	Search string `json:"search" short:"s" help:"only entries that contain this text"`
	Offset int    `json:"offset" help:"entries to skip"`
	Limit  int    `json:"limit" help:"most entries to show; 0 for all"`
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
