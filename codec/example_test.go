package codec_test

import (
	"fmt"

	"skylark/codec"
)

// A record has the same bytes in the log and in the response to a pull.
func ExampleParseRecord() {
	stored, err := codec.AppendRecord(nil, &codec.Message{Topic: "orders", Body: []byte("hello"),
		Properties: codec.AppendProperty(nil, codec.PropTags, "paid")})
	if err != nil {
		panic(err)
	}
	record, err := codec.ParseRecord(stored, true)
	if err != nil {
		panic(err)
	}
	tag, _ := codec.LookupProperty(record.Properties, codec.PropTags)
	fmt.Printf("%s %s %s\n", record.Topic, tag, record.Body)
	// Output: orders paid hello
}
