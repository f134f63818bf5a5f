package textenc

import "strings"

// SplitList splits text at sep, trims the white space around the items, and drops the empty ones.
func SplitList(text, sep string) (items []string) {
	for item := range strings.SplitSeq(text, sep) {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}
