package ops

import (
	"encoding/json"
	"maps"
	"slices"
)

// variants merges equal values from several brokers.
type variants[T any] struct {
	values  map[string]T // by their JSON
	brokers map[string][]string
}

func (v *variants[T]) add(b Broker, value T) {
	if v.values == nil {
		v.values, v.brokers = map[string]T{}, map[string][]string{}
	}
	text, _ := json.Marshal(value) // plain structs
	key := string(text)
	v.values[key], v.brokers[key] = value, append(v.brokers[key], b.Name)
}

// list returns the values in the order of their first fields, after telling each its brokers.
func (v *variants[T]) list(place func(value *T, brokers []string)) []T {
	out := []T{}
	for _, key := range slices.Sorted(maps.Keys(v.values)) {
		value := v.values[key]
		place(&value, v.brokers[key])
		out = append(out, value)
	}
	return out
}
