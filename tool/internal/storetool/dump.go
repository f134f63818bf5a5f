package storetool

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"skylark/codec"
	"skylark/internal/cmdline/termjson"
)

// dumpFilter chooses the records of a dump.
type dumpFilter struct {
	from, limit uint64
	topic       string
	queueID     int
	body        bool
}

func (d *dumpFilter) declare(flags *pflag.FlagSet) {
	flags.Uint64Var(&d.from, "from", 0, "begin at this log `OFFSET`")
	flags.Uint64Var(&d.limit, "limit", 0, "print at most `N` records")
	flags.StringVar(&d.topic, "topic", "", "only records of this `TOPIC`")
	flags.IntVar(&d.queueID, "queue", -1, "only records of this queue `ID`")
	flags.BoolVar(&d.body, "body", false, "print bodies as stored; in JSON as base64")
}

// dumpedRecord is one line of a dump in JSON.
type dumpedRecord struct {
	PhyOffset      codec.PhyOffset   `json:"phyOffset"`
	Size           int               `json:"size"`
	Topic          string            `json:"topic"`
	QueueID        int32             `json:"queueId"`
	QueueOffset    codec.QueueOffset `json:"queueOffset"`
	StoreTimestamp int64             `json:"storeTimestamp"`
	BornTimestamp  int64             `json:"bornTimestamp"`
	BornHost       string            `json:"bornHost"`
	Flag           int32             `json:"flag"`
	SysFlag        int32             `json:"sysFlag"`
	ReconsumeTimes int32             `json:"reconsumeTimes"`
	Properties     map[string]string `json:"properties"`
	Body           []byte            `json:"body,omitempty"`
	Lost           bool              `json:"lost,omitempty"`
}

func describe(rec *codec.Record, lost, body bool) dumpedRecord {
	d := dumpedRecord{PhyOffset: rec.PhyOffset, Size: rec.TotalSize, Topic: string(rec.Topic), QueueID: rec.QueueID,
		QueueOffset: rec.QueueOffset, StoreTimestamp: rec.StoreTimestamp, BornTimestamp: rec.BornTimestamp,
		BornHost: rec.BornHost.String(), Flag: rec.Flag, SysFlag: rec.SysFlag, ReconsumeTimes: rec.ReconsumeTimes,
		Properties: codec.ParseProperties(rec.Properties), Lost: lost}
	if body && !lost {
		d.Body = rec.Body
	}
	return d
}

// String is the line of a dump in text. Whatever a client chose is quoted.
func (d dumpedRecord) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d %s topic=%q queue=%d offset=%d size=%d", d.PhyOffset,
		time.UnixMilli(d.StoreTimestamp).UTC().Format("2006-01-02T15:04:05.000Z"), d.Topic, d.QueueID, d.QueueOffset, d.Size)
	for _, name := range slices.Sorted(maps.Keys(d.Properties)) {
		fmt.Fprintf(&b, " %q=%q", name, d.Properties[name])
	}
	if d.Body != nil {
		fmt.Fprintf(&b, " body=%q", d.Body)
	}
	if d.Lost {
		b.WriteString(" LOST")
	}
	return b.String()
}

// dumpRecords prints one line a record. Damage goes to standard error.
func (c *command) dumpRecords() (intact bool, _ error) {
	out, filter := bufio.NewWriter(c.stdout), &c.dump
	encoder, printed := termjson.NewEncoder(out), uint64(0)
	var writeErr error
	damage, err := c.store.Dump(codec.PhyOffset(min(filter.from, math.MaxInt64)), func(rec *codec.Record, lost bool) bool {
		if filter.topic != "" && filter.topic != string(rec.Topic) || filter.queueID >= 0 && filter.queueID != int(rec.QueueID) {
			return true
		}
		if d := describe(rec, lost, filter.body); c.json {
			writeErr = encoder.Encode(d)
		} else {
			_, writeErr = fmt.Fprintln(out, d)
		}
		printed++
		return writeErr == nil && printed != filter.limit
	})
	err = errors.Join(err, cmp.Or(writeErr, out.Flush()))
	for _, f := range damage {
		printFinding(c.stderr, f)
	}
	return len(damage) == 0, err
}
