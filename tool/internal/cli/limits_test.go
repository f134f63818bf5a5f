package cli

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/skylarktest"
)

func TestLimits(t *testing.T) {
	s := newShell(t, skylarktest.WithCredentials("root", "secret"))
	s.flags = " --access-key root --secret-key secret"
	s.ok("topic create orders --attributes max.send.rate=500")
	s.ok("group create billing --attributes max.receive.rate=50")
	s.ok("user create shop --password sesame --attributes max.send.bytes=9000")
	for _, bad := range []string{"-1", "0", "1000000001", "99999999999999999999", "1.5", "ten"} {
		s.expect(ExitUsage, "topic update orders --attributes max.send.rate="+bad, "max.send.rate.* 1 to 1000000000")
		s.expect(ExitUsage, "group update billing --attributes max.receive.rate="+bad, "max.receive.rate.* 1 to 1000000000")
		s.expect(ExitUsage, "user update shop --attributes max.connections="+bad, "max.connections.* 1 to 1000000,")
	}
	s.expect(ExitUsage, "topic update orders --attributes max.sent.rate=1", "did you mean max.send.rate")
	s.expect(ExitUsage, "group update billing --attributes max.recieve.rate=1", "did you mean max.receive.rate")
	s.expect(ExitUsage, "user update shop --attributes max.connection=1", "did you mean max.connections")
	s.ok("user update shop --password other")
	s.ok("user list", "^shop .*max.send.bytes=9000")

	file := s.ok("export", `max.send.rate: "500"`, `max.receive.rate: "50"`, `max.send.bytes: "9000"`)
	require.NotContains(t, file, "other")
	s.ok("topic update orders --attributes max.send.rate=", "orders: -max.send.rate")
	s.ok("group update billing --attributes max.receive.rate=", "billing: -max.receive.rate")
	s.ok("user update shop --attributes max.send.bytes=")
	require.NotContains(t, s.ok("export"), "max.")
	s.input = file
	s.ok("apply -", `update user shop: \+max.send.bytes=9000`)
	require.Equal(t, file, s.ok("export"))
	s.input = "users: [{name: shop, attributes: {max.send.bytes: 9000}}]"
	s.ok("apply -", "nothing to change")
	s.input = "users: [{name: shpo}]"
	s.expect(ExitUsage, "apply -", "line 1: .*did you mean shop")
}

func TestSettingsInAManifest(t *testing.T) {
	s := newShell(t)
	require.NotContains(t, s.ok("export"), "settings")
	for text, want := range map[string]string{
		"{name: userMaxSendRate, value: -1}":                             "userMaxSendRate.*-1",
		"{name: userMaxSendRat, value: 1}":                               "did you mean userMaxSendRate",
		"{name: userMaxSendRate}":                                        "the value is missing",
		"{name: proxyProtocolTrustedNetworks, value: lan}":               "proxyProtocolTrustedNetworks",
		"{name: networkAddrs, value: 'a=b:1', brokers: [x]}":             `broker "x" does not exist`,
		"{name: networkAddrs, value: 'a=b:1', brokers: ['127.0.0.1:1']}": "no broker is registered at 127.0.0.1:1; start it",
		"{name: deleteAtAnyHour, value: true}":                           "--yes",
	} {
		s.input = "topics: [{name: orders}]\nsettings: [" + text + "]"
		s.expect(ExitUsage, "apply -", want)
	}
	require.NotContains(t, s.ok("topic list"), "orders")
	s.input = "settings: [{name: userMaxSendRate, value: 70}, {name: networkAddrs, value: 'out=mq:1'}]"
	s.ok("apply -")
	s.input = s.ok("export", `name: userMaxSendRate\s+value: "70"`, `value: out=mq:1\s+brokers: .*`+s.sys.BrokerAddr())
	s.ok("apply -", "nothing to change")
}
