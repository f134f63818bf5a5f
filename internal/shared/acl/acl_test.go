package acl

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec/body"
)

// policies parses lines of the form "type resource action decision [sources]".
func policies(lines ...string) (list []*body.ACLPolicy) {
	for _, line := range lines {
		f := strings.Fields(line)
		list = append(list, &body.ACLPolicy{PolicyType: f[0],
			Entries: []*body.ACLEntry{{Resource: f[1], Actions: f[2:3], Decision: f[3], SourceIPs: f[4:]}}})
	}
	return list
}

func TestMostSpecificEntryDecides(t *testing.T) {
	list := policies("Custom * Pub Deny", "custom topic:* pub allow", "Custom Topic:a* Pub Deny", "Custom Topic:ab* All Allow",
		"Custom Topic:abc Pub Deny 10.0.0.0/8", "Custom Topic:abd Pub Deny ::1", "Default Topic:ax All Allow")
	for range 2 {
		merged, err := Merge(nil, list)
		require.NoError(t, err)
		rules, from := Compile(merged), netip.MustParseAddr("10.1.2.3")
		for name, want := range map[string]Decision{"x": Allowed, "ax": Denied, "ab": Allowed, "abc": Denied, "abd": Allowed} {
			require.Equal(t, want, rules.Decide(Topic, name, Pub, from), name)
		}
		require.Equal(t, AllowedByName, rules.Decide(Topic, "ax", Sub, from))
		require.Equal(t, NoMatch, rules.Decide(Topic, "x", Sub, from))
		require.Equal(t, Denied, rules.Decide(Group, "x", Pub, from))
		slices.Reverse(list)
	}
}

func TestMerge(t *testing.T) {
	old, err := Merge(nil, policies("Custom Topic:a Pub Allow"))
	require.NoError(t, err)
	merged, err := Merge(old, policies("Custom topic:a Sub Deny"))
	require.NoError(t, err)
	require.Equal(t, []*body.ACLEntry{{Resource: "Topic:a", Actions: []string{"Sub"}, Decision: "Deny"}}, merged[0].Entries)
	require.Equal(t, "Allow", old[0].Entries[0].Decision)
	for line, want := range map[string]string{"Own * Pub Allow": "policy type", "Custom Queue:a Pub Allow": "resource type",
		"Custom Topic: Pub Allow": "form", "Custom * Any Allow": "action", "Custom * Pub Maybe": "decision",
		"Custom * Pub Allow 10.0.0.0/33": "source"} {
		_, err := Merge(old, policies(line))
		require.ErrorContains(t, err, want)
	}
}

func TestAddresses(t *testing.T) {
	for _, c := range [][3]string{ // pattern, inside, outside
		{"10.0.0.1", "10.0.0.1", "10.0.0.10"},
		{"10.0.0.1, 10.0.0.3", "10.0.0.3", "10.0.0.2"},
		{"10.0.0.{1,3}", "10.0.0.3", "10.0.0.2"},
		{"10.1.*.*", "10.1.9.9", "10.10.9.9"},
		{"10.0.1-100.*", "10.0.100.7", "10.0.101.7"},
		{"fd00::{1,a}", "fd00::a", "fd00::2"},
		{"fd00::1-ff:*", "fd00::20:9", "fd00::100:9"},
		{"fd00:1:*", "fd00:1:2::3", "10.0.0.1"},
	} {
		list, err := ParseAddresses(c[0])
		require.NoError(t, err)
		require.True(t, list.Contains(netip.MustParseAddr(c[1])), c)
		require.False(t, list.Contains(netip.MustParseAddr(c[2])), c)
	}
	for _, bad := range []string{"host", "10.0.0", "10.0.0.256", "10.0.0.9-1", "10.0.0.{1", "1.2.3.4.*"} {
		_, err := ParseAddresses(bad)
		require.Error(t, err, bad)
	}
}

const plainSample = "accounts:\n  - accessKey: service\n    secretKey: 01234567\n    whiteRemoteAddress:\n"

func TestPlainErrorsNameTheLine(t *testing.T) {
	f, err := ParsePlain("f", []byte(plainSample))
	require.NoError(t, err)
	require.Equal(t, []PlainAccount{{AccessKey: "service", SecretKey: "01234567"}}, f.Accounts)
	for _, line := range []string{"    admin: hush", "    topicPerms: [a]", "    topicPerm: [a=DENY]", "   admin: true",
		"    defaultTopicPerm: ALL", "    admin: *hush", "  - {accessKey: another, secretKey: hush}", "    admin: \"hush",
		"globalWhiteRemoteAddresses: [host]", "    topicPerms: [a=PUB"} {
		_, err := ParsePlain("f", []byte(plainSample+line+"\n# end\n"))
		require.ErrorContains(t, err, "f: line 5:", line)
		require.NotContains(t, err.Error(), "hush")
	}
}

func FuzzParsePlain(f *testing.F) {
	f.Add(plainSample + "    topicPerms: [a=PUB|SUB]\nglobalWhiteRemoteAddresses: ['1.2.3.{4,5}', '1::2-3:*']")
	f.Fuzz(func(t *testing.T, text string) {
		file, err := ParsePlain("f", []byte(text))
		if err != nil {
			require.ErrorContains(t, err, "f: line ")
			return
		}
		for _, a := range file.Accounts {
			list, err := a.Policies()
			require.NoError(t, err)
			require.Equal(t, NoMatch, Compile(list).Decide(Cluster, "c", Get, netip.Addr{}))
		}
	})
}

func TestPlainLimitsAndEncodings(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		_, err := ParsePlain("acl.yml", []byte(text))
		require.ErrorContains(t, err, want)
	}
	const account = "accounts:\n- &a {accessKey: somebody, secretKey: a-secret, topicPerms: ["
	f(strings.Repeat(" ", MaxPlainBytes+1), "16 MiB")
	f(account+strings.Repeat("T=PUB,", 5000)+"]}\n"+strings.Repeat("- *a\n", 4000), "2000000 values")
	f(strings.Repeat("[", 100_000), "depth of 10000")
	f(account+"\xca\xfd=PUB]}", "line 2 is not UTF-8")
	f(account+"\x00=PUB]}", "acl.yml: line 2 contains NUL bytes")
	f("\xff\xfe#\x00\n\x00a", "acl.yml: line 2 contains NUL bytes")
	file, err := ParsePlain("acl.yml", []byte("# \xca\xfd\n"+account+"数据=PUB]} # \xca\xfd"))
	require.NoError(t, err)
	require.Equal(t, []string{"数据=PUB"}, file.Accounts[0].TopicPerms)
}
