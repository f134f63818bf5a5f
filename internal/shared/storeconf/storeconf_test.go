package storeconf

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/config"
)

// The store takes 0 for its default, so each key that may be 0 has to be passed in another way.
func TestNoZeroBecomesADefault(t *testing.T) {
	for field := range reflect.TypeFor[config.MessageStoreConfig]().Fields() {
		if !reflect.Zero(field.Type).CanInt() {
			continue
		}
		key, set := field.Tag.Get("prop"), config.NewBrokerSet()
		file, err := config.Parse(key+"=0\n", "test.conf")
		require.NoError(t, err)
		before := Options(set.Store())
		if _, err := set.Load(file); err != nil {
			continue // 0 is refused
		}
		given := Options(set.Store())
		used := given
		used.EnsureDefaults()
		for option := range reflect.TypeOf(given).Fields() {
			of := func(o any) reflect.Value { return reflect.ValueOf(o).FieldByIndex(option.Index) }
			if of(given).CanInt() && of(given).Int() != of(before).Int() && of(used).Int() > 0 {
				t.Errorf("%s=0 becomes %v", key, of(used))
			}
		}
	}
}
