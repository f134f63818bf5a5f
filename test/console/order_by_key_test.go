package console

import (
	"encoding/binary"
	"fmt"
	"net"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

// popOrdered takes one message of the topic orders for an hour. The Go client cannot pop.
func (c *site) popOrdered(group string) {
	broker := regexp.MustCompile(`127\.0\.0\.1:\d+`).FindString(c.Admin("cluster list"))
	conn, err := net.Dial("tcp", broker)
	require.NoError(c, err)
	defer conn.Close()
	header := fmt.Sprintf(`{"code":200050,"extFields":{"consumerGroup":%q,"topic":"orders","queueId":"-1","maxMsgNums":"1",
		"invisibleTime":"3600000","pollTime":"1000","bornTime":"0","initMode":"0","order":"true"}}`, group)
	frame := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, uint32(4+len(header))), uint32(len(header)))
	_, err = conn.Write(append(frame, header...))
	require.NoError(c, err)
	_, err = conn.Read(frame)
	require.NoError(c, err)
}

func TestBlockedKeys(t *testing.T) {
	c := standalone(t, "maxHeldMessages=2")
	c.Admin("topic create orders --type FIFO -q 1")
	c.Admin("group create billing --ordered")
	out, err := c.TryAdmin("group update billing --attributes order.scope=topic")
	require.Error(t, err)
	require.Contains(t, out, "want one of [queue key]")
	b := browse(t, c.url)
	b.open("group?group=billing")
	b.click("Edit")
	b.enter("order.scope", "key")
	b.click("Save")
	c.AwaitAdmin("export", "order.scope: key")

	var ids []string
	for range 4 {
		sent := c.Admin("message send orders body -p __SHARDINGKEY=<b>17</b>")
		ids = append(ids, regexp.MustCompile(`[0-9A-F]{32}`).FindString(sent))
	}
	c.popOrdered("billing")
	c.popOrdered("billing")
	c.AwaitAdmin("group diagnose --window 1s billing", `(?s)held-limit.*blocked-keys.*2 messages wait behind "<b>17</b>"`)
	c.AwaitAdmin("message track "+ids[1], "billing +waiting.*earlier messages of its key")
	b.see("Some keys are blocked", "<b>17</b> orders / broker-a / 0 @ 0 0 .* 2", "ordered by key")
}
