//go:build interop

package interop

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	remoting "skylark/client"
	"skylark/codec/body"
)

// TestUserLimits has each client send as each of the USERS, a list of name=text, until an error contains REFUSAL and that
// text. A user whose limit is on connections does so with a second producer, while the first goes on. Java's remoting
// clients also send retries beyond each limit.
func TestUserLimits(t *testing.T) {
	broker := accessControl()
	broker["userMaxSendRate"] = "2"
	g := startGRPC(t, broker, accessControl(), remoting.Options{Credentials: administrator})
	g.user = application
	goSDK := []string{g.buildGoSDK(t), "-test.run=TestLimitedUsers", "-test.timeout=5m"}
	f := func(name, mode, refusal string, program []string) {
		t.Run(name, func(t *testing.T) {
			prefix := strings.ReplaceAll(name, ".", "")
			topic := &body.TopicConfig{}
			topic.SetDefaults()
			for _, name := range []string{"%RETRY%" + prefix + "_users", prefix + "_users"} {
				topic.TopicName, topic.ReadQueueNums, topic.WriteQueueNums = name, 1, 1
				require.NoError(t, g.sys.Client.CreateTopic(t.Context(), g.sys.broker, topic))
			}
			var users []string
			for text, attributes := range map[string]string{
				"is limited to 2 messages": ``,
				"is limited to 1 message ": `"max.send.rate":"1"`,
				"is limited to 200 bytes":  `"max.send.rate":"unlimited","max.send.bytes":"200"`,
				"may have 1 connection to": `"max.send.rate":"unlimited","max.connections":"1"`,
			} {
				user := fmt.Sprint(prefix, "_", len(users))
				g.addUser(t, user, attributes, `{"resource":"Topic:*","actions":["Pub"],"decision":"Allow"},
					{"resource":"Group:*","actions":["Sub"],"decision":"Allow"}`)
				users = append(users, user+"=[RATE_LIMITED] user "+user+" "+text)
			}
			r := runClient(t, g.work, g.sys, client{name: name}, program, "users",
				g.env(mode, "PREFIX="+prefix, "REFUSAL="+refusal, "USERS="+strings.Join(users, ";"))...)
			r.report(t, name, tally{})
			stored, err := g.sys.Client.MaxOffset(t.Context(), g.sys.broker, topic.TopicName, 0)
			require.NoError(t, err)
			require.Regexp(t, fmt.Sprintf(`^acked=%d\b`, stored), r.detail["users"])
		})
	}
	f("java-5.5", "", "CODE: 2 ", g.named(t, "java-5.5"))
	f("java-4.9", "", "CODE: 14 ", g.named(t, "java-4.9"))
	f("go-remoting", "", "CODE: 14,", g.named(t, "go-remoting"))
	for mode := range g.endpoints {
		f("go-grpc-"+mode, mode, "TOO_MANY_REQUESTS", goSDK)
		f("java-grpc-"+mode, mode, "TooManyRequestsException", g.build(t, grpcClient))
	}
}
