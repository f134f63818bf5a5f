package filter_test

import (
	"fmt"

	"skylark/codec"
	"skylark/filter"
)

func ExampleCompile() {
	condition, err := filter.Compile("region = 'eu' AND JSON_VALUE(BODY, '$.price') > 10")
	if err != nil {
		panic(err)
	}
	order := &codec.Record{Properties: codec.AppendProperty(nil, "region", "eu"), Body: []byte(`{"price": 12}`)}
	fmt.Println(condition.MatchRecord(order))
	// Output: true <nil>
}
