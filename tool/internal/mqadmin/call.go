package mqadmin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/codec/fastjson"
	"skylark/internal/cmdline"
	"skylark/internal/ops"
)

// call is one run of a command.
type call struct {
	*ops.Session
	options
	ctx           context.Context
	out, warnings io.Writer
}

// say prints one line.
func (c *call) say(format string, args ...any) {
	fmt.Fprintln(c.out, cmdline.Printable(fmt.Sprintf(format, args...), "\t"))
}

// table prints a header of names with widths, such as "Topic:64,QID:4", and returns the function that prints a row.
func (c *call) table(columns string) func(cells ...any) {
	var format string
	var names []any
	for column := range strings.SplitSeq(columns, ",") {
		name, width, _ := strings.Cut(column, ":")
		format, names = format+"%-"+width+"v  ", append(names, "#"+name)
	}
	row := func(cells ...any) { c.say(strings.TrimSpace(format), cells...) }
	row(names...)
	return row
}

func (c *call) sayPairs(format string, pairs map[string]string) {
	for _, key := range slices.Sorted(maps.Keys(pairs)) {
		c.say(format, key, pairs[key])
	}
}

func (c *call) sayJSON(v any) error {
	text, err := fastjson.MarshalPretty(v)
	fmt.Fprintln(c.out, cmdline.Printable(string(text), "\t\n"))
	return err
}

// fieldsOf returns the members of a body as text.
func fieldsOf(v any) map[string]string {
	var members map[string]json.RawMessage
	text, _ := json.Marshal(v) // a plain struct
	_ = json.Unmarshal(text, &members)
	fields := map[string]string{}
	for name, value := range members {
		fields[name] = strings.Trim(string(value), `"`)
	}
	return fields
}

func date(t time.Time) string {
	if t.UnixMilli() <= 0 {
		return ""
	}
	return t.Format(time.DateTime + ",000")
}

// each runs f for the selected brokers in turn, and goes on after an error.
func (c *call) each(pick ops.Selector, f func(ops.Broker) error) error {
	brokers, err := pick(c.ctx)
	for _, b := range brokers {
		err = errors.Join(err, f(b))
	}
	return err
}

// change sends a request to the selected brokers. In the line for a success, ADDR stands for the broker's address.
func (c *call) change(pick ops.Selector, req *codec.Command, success string) error {
	return c.each(pick, func(b ops.Broker) error {
		resp, err := c.Call(c.ctx, b, req)
		if err == nil {
			c.say("%s", strings.TrimSpace(strings.Replace(success, "ADDR", b.Addr, 1)+" "+resp.Remark))
		}
		return err
	})
}

// show asks the selected brokers and prints each answer.
func show[T any](c *call, pick ops.Selector, req *codec.Command, print func(ops.Broker, T)) error {
	answers, err := ops.Ask[T](c.ctx, c.Session, pick, req)
	for _, r := range answers {
		print(r.Broker, r.Value)
	}
	return err
}

// eachNameServer sends a request to all name servers. done may be nil.
func (c *call) eachNameServer(req *codec.Command, done func(addr string, resp *codec.Command)) (failed error) {
	for _, addr := range c.NameServers {
		if resp, err := c.Client.Do(c.ctx, addr, req); err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", addr, err))
		} else if done != nil {
			done(addr, resp)
		}
	}
	return failed
}

// then prints a line unless there is an error, which it returns.
func (c *call) then(err error, format string, args ...any) error {
	if err == nil {
		c.say(format, args...)
	}
	return err
}

// perform runs the plan that an operation returns.
func (c *call) perform(plan *ops.Plan, err error) (*ops.Plan, error) {
	if err == nil {
		err = plan.Run(c.ctx, nil)
	}
	return plan, err
}

// readList reads the JSON array in the file of the option -f.
func readList[T any](c *call) (list []*T, err error) {
	data, err := readText(c.text("filename"))
	if err == nil {
		err = body.Decode(data, &list)
	}
	if err != nil {
		return nil, ops.Invalidf("-f %s: %w", c.text("filename"), err)
	}
	return list, nil
}

func sortedQueues[V any](table map[body.MessageQueue]V) []body.MessageQueue {
	return slices.SortedFunc(maps.Keys(table), func(a, b body.MessageQueue) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.BrokerName, b.BrokerName), cmp.Compare(a.QueueID, b.QueueID))
	})
}
