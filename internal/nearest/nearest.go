// Package nearest finds the name that somebody probably meant.
package nearest

import (
	"slices"
	"strings"

	"skylark/internal/wording"
)

// maxName bounds the names for which a match is sought.
const maxName = 300

// Hint returns "; did you mean X?" for the candidate that is closest to name, or "" if none is close.
func Hint(name string, candidates []string) string { return HintText(name, candidates).Error() }

// HintText is Hint with its message id.
func HintText(name string, candidates []string) *wording.Text {
	if len(name) > maxName {
		return wording.Textf("")
	}
	name = strings.ToLower(name)
	best, limit := "", max(2, len(name)/4)+1
	for _, c := range slices.Sorted(slices.Values(candidates)) {
		if max(len(c)-len(name), len(name)-len(c)) >= limit {
			continue
		}
		if d := distance(name, strings.ToLower(c)); d < limit {
			best, limit = c, d
		}
	}
	if best == "" {
		return wording.Textf("")
	}
	return wording.Textf("; did you mean %s?", best)
}

// distance is the number of bytes to insert, delete or replace to get from a to b.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diag := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := 1
			if a[i] == b[j] {
				cost = 0
			}
			diag, row[j+1] = row[j+1], min(diag+cost, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
