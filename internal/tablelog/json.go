package tablelog

import (
	"fmt"

	"skylark/codec/body"
	"skylark/codec/fastjson"
)

// VersionKey is the key under which a Shared table keeps its data version.
const VersionKey = ""

// JSON encodes a value of a Shared table.
func JSON(v any) []byte {
	text, err := fastjson.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("BUG: tablelog: a %T cannot be encoded: %v", v, err))
	}
	return text
}

// DeltaOf decodes changes whose values are JSON. Without a VersionKey the result has the given version.
func DeltaOf[V any](changes Entries, version body.DataVersion) (*Delta[V], error) {
	d := &Delta[V]{DataVersion: version}
	for key, text := range changes {
		var err error
		switch {
		case key == VersionKey && text == nil:
		case key == VersionKey:
			err = fastjson.Unmarshal(text, &d.DataVersion)
		case text == nil:
			d.Deleted = append(d.Deleted, key)
		default:
			var v V
			err = fastjson.Unmarshal(text, &v)
			d.Put(key, v)
		}
		if err != nil {
			return nil, fmt.Errorf("tablelog: entry %q: %w", key, err)
		}
	}
	return d, nil
}
