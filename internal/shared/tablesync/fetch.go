// Package tablesync copies a table from another broker, in pages of changes if that is a Skylark broker. It also gives a
// master the consumer offsets that are further on its slave.
package tablesync

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/tablelog"
)

// FieldAfter, in a request for all topics, groups or offsets, asks for the tablelog.Page after a mark. A response that
// holds a page has the field too. Other brokers ignore it and send the whole table.
const FieldAfter = "skylarkChangesAfter"

// Fetch brings a mirror up to date and returns the last response. If paged is false, that holds the table in Java's form.
// fields are names and values for the request.
func Fetch[V any](ctx context.Context, c *client.Client, addr string, code int, m *tablelog.Mirror[V], fields ...string,
) (last *codec.Command, paged bool, err error) {
	for {
		req := codec.NewRequest(code)
		req.Set(FieldAfter, cmp.Or(m.Mark, "-"))
		for field := range slices.Chunk(fields, 2) {
			req.Set(field[0], field[1])
		}
		if last, err = c.Do(ctx, addr, req); err != nil {
			return nil, false, err
		}
		if last.Get(FieldAfter) == "" {
			*m = tablelog.Mirror[V]{}
			return last, false, nil
		}
		var page tablelog.Page[V]
		if err := body.Decode(last.Body, &page); err != nil {
			return nil, false, fmt.Errorf("tablesync: %w", err)
		}
		if m.Add(&page); !page.More {
			return last, true, nil
		}
	}
}

// FetchOffsets returns all consumer offsets of the broker at addr.
func FetchOffsets(ctx context.Context, c *client.Client, addr string) (*body.ConsumerOffsetSerializeWrapper, error) {
	var offsets tablelog.Mirror[tablelog.Offsets]
	answer, paged, err := Fetch(ctx, c, addr, codec.ReqGetAllConsumerOffset, &offsets)
	if err != nil {
		return nil, err
	} else if paged {
		return tablelog.WrapOffsets(offsets.Table(), false), nil
	}
	w := new(body.ConsumerOffsetSerializeWrapper)
	return w, body.Decode(answer.Body, w)
}
