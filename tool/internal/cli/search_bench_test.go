package cli

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/ops"
	"skylark/skylarktest"
)

// BenchmarkSearch scans 256 MiB of JSON orders of 1 KiB for one that is not there.
func BenchmarkSearch(b *testing.B) {
	const batches, perBatch = 1024, 256
	sys, c := skylarktest.Start(b), ops.NewClient(nil, time.Minute)
	defer c.Close()
	var batch, order []byte
	for i := range perBatch {
		order = fmt.Appendf(nil, `{"order":%d,"items":[%s0],"total":1}`, 470000+i, strings.Repeat(`{"sku":"A-1042","price":19.5},`, 33))
		batch, _ = codec.AppendBatchEntry(batch, codec.BatchEntry{Body: order})
	}
	for i := range batches {
		h := &codec.SendMessageHeader{Topic: []byte("T"), QueueID: int32(i % 4), Batch: true}
		_, err := c.Do(b.Context(), sys.BrokerAddr(), client.NewSend(h, batch))
		require.NoError(b, err)
	}
	s := ops.NewSession(ops.Target{Client: c, NameServers: []string{sys.NamesrvAddr()}})
	scan := func(ctx context.Context, content ops.Content) (bytes int64) {
		for a := (&ops.SearchArgs{TopicArgs: ops.TopicArgs{Topic: "T"}, Content: content}); ; {
			page, err := s.ListMessages(ctx, a)
			if err != nil {
				return bytes
			}
			if a.Cursor, bytes = page.Cursor, page.Scanned*int64(len(order)); a.Cursor == "" {
				return bytes
			}
		}
	}
	text := ops.Content{Contains: "471100"}
	for name, content := range map[string]ops.Content{"contains": text, "property": {Where: "region = 'eu'"},
		"first-member": {Where: "JSON_VALUE(BODY, '$.order') = 2"}, "last-member": {Where: "JSON_VALUE(BODY, '$.total') = 2"}} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				b.SetBytes(scan(b.Context(), content))
			}
		})
	}
}
