package operations_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/client"
	"skylark/codec"
	"skylark/internal/vfs"
)

const plainAccounts = `accounts:
- {accessKey: manager, secretKey: hush-manager, admin: true}
- {accessKey: nobody1, secretKey: hush-nobody1}
- accessKey: service
  secretKey: hush-service
  defaultTopicPerm: PUB
  defaultGroupPerm: SUB
  topicPerms: [In=SUB]
`

func startPlain(t *testing.T, conf string) (b *Instance, file string) {
	home := t.TempDir()
	file = filepath.Join(home, "conf", "plain_acl.yml")
	require.NoError(t, vfs.WriteSecret(vfs.OS, file, []byte(plainAccounts)))
	return StartBroker(t, conf+"aclEnable=true\nrocketmqHome="+home+"\n"+
		`innerClientAuthenticationCredentials={"accessKey":"manager","secretKey":"hush-manager"}`), file
}

func TestPlainFileProblemsAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		"":                     "an ACL file admits nobody",
		"\u00a0accounts: []\n": "line 1 has a no-break space",
		"accounts:\n- accessKey: service\n\tsecretKey: hush-hush\n":           "line 3 has a tab",
		"accounts:\n- accessKey: service\n\u00a0\u00a0secretKey: hush-hush\n": "line 3 has a no-break space",
		"accounts:\n- accessKey: service\n  secretKey:\u3000hush-hush\n":      "line 3 has the blank U+3000",
	} {
		fsys := vfs.NewMem()
		require.NoError(t, vfs.WriteSecret(fsys, "/home/conf/plain_acl.yml", []byte(text)))
		b, err := TryStart(t, Setup{FS: fsys, Conf: "aclEnable=true\nrocketmqHome=/home\n"})
		said := fmt.Sprint(err)
		if err == nil {
			b.Stop()
			said = b.Log.String()
		}
		require.Contains(t, said, want)
		require.NotContains(t, said, "hush")
	}
}

func TestPlainRightsSurviveMigration(t *testing.T) {
	for _, conf := range []string{"",
		"authenticationEnabled=true\nauthorizationEnabled=true\nmigrateAuthFromV1Enabled=true\n"} {
		b, _ := startPlain(t, conf)
		b.MustSend("In", 0, "", "m")
		b.WaitQueue("In", 0, 1)
		u := b.As("service")
		require.True(t, u.MaySend("Out"))
		require.False(t, u.MaySend("In"))
		Permitted(t, u.Do(PullRequest("g", "In", 0, 0, 0)))
		u.MustCall(codec.ReqGetMaxOffset, &codec.GetMaxOffsetRequestHeader{Topic: "In"}, nil)
		require.Contains(t, u.Do(PullRequest("g", "Out", 0, 0, 0)).Remark, "no permission")
	}
}

func TestPlainFilesReload(t *testing.T) {
	t.Parallel()
	b, file := startPlain(t, "")
	u := b.As("service")
	require.NoError(t, vfs.WriteSecret(vfs.OS, file, []byte(plainAccounts+"  admin: perhaps\n")))
	require.NoError(t, vfs.WriteSecret(vfs.OS, filepath.Join(filepath.Dir(file), "acl", "team.yml"),
		[]byte("accounts: [{accessKey: teammate, secretKey: hush-teammate, defaultTopicPerm: PUB}]")))
	mate := b.As("teammate")
	b.Eventually(func() bool { return mate.MaySend("Out") })
	b.Eventually(func() bool { return strings.Contains(b.Log.String(), "plain_acl.yml: line 9") })
	require.True(t, u.MaySend("Out"))
	require.NoError(t, vfs.WriteSecret(vfs.OS, file, []byte(strings.Replace(plainAccounts, "PUB", "DENY", 1))))
	b.Eventually(func() bool { return !u.MaySend("Out") })
}

func TestPlainAdministration(t *testing.T) {
	b, file := startPlain(t, "")
	account := &codec.CreateAccessConfigRequestHeader{AccessKey: "newcomer", SecretKey: "hush-newcomer", TopicPerms: "A=PUB"}
	b.MustCall(codec.ReqUpdateAndCreateACLConfig, account, nil)
	require.True(t, b.As("newcomer").MaySend("A"))
	account.TopicPerms = "A=WRITE"
	require.Equal(t, codec.RespUpdateAndCreateACLConfigFailed, b.Call(codec.ReqUpdateAndCreateACLConfig, account, nil).Code)
	require.NotContains(t, b.Log.String()+string(b.MustCall(codec.ReqGetBrokerClusterACLConfig, nil, nil).Body), "hush")
	requirePrivate(t, file)

	b = b.Restart()
	u := b.As("newcomer")
	require.True(t, u.MaySend("A"))
	b.MustCall(codec.ReqDeleteACLConfig, &codec.DeleteAccessConfigRequestHeader{AccessKey: "newcomer"}, nil)
	require.False(t, u.MaySend("A"))
	require.Contains(t, b.MustCall(codec.ReqGetBrokerClusterACLInfo, nil, nil).Get("version"), `"counter":2`)

	trust := &codec.UpdateGlobalWhiteAddrsRequestHeader{GlobalWhiteAddrs: "127.0.0.*", ACLFileFullPath: file + ".other"}
	require.Equal(t, codec.RespUpdateGlobalWhiteAddrsConfigFailed,
		b.Call(codec.ReqUpdateGlobalWhiteAddrsConfig, trust, nil).Code)
	trust.ACLFileFullPath = ""
	b.MustCall(codec.ReqUpdateGlobalWhiteAddrsConfig, trust, nil)
	require.True(t, b.DialWith(client.Options{}).MaySend("A"))
}
