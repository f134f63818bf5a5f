package broker

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/vfs"

	"github.com/stretchr/testify/require"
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

func startPlain(t *testing.T, conf string) (b *testBroker, file string) {
	home := t.TempDir()
	file = filepath.Join(home, "conf", "plain_acl.yml")
	require.NoError(t, vfs.WriteSecret(vfs.OS, file, []byte(plainAccounts)))
	return startBroker(t, conf+"aclEnable=true\nrocketmqHome="+home+"\n"+
		`innerClientAuthenticationCredentials={"accessKey":"manager","secretKey":"hush-manager"}`), file
}

func (p *peer) maySend(topic string) bool {
	return p.send(topic, 0, "", []byte("m")).Code == codec.RespSuccess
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
		b, err := tryStart(t, setup{fs: fsys, conf: "aclEnable=true\nrocketmqHome=/home\n"})
		said := fmt.Sprint(err)
		if err == nil {
			b.stop()
			said = b.log.String()
		}
		require.Contains(t, said, want)
		require.NotContains(t, said, "hush")
	}
}

func TestPlainRightsSurviveMigration(t *testing.T) {
	for _, conf := range []string{"",
		"authenticationEnabled=true\nauthorizationEnabled=true\nmigrateAuthFromV1Enabled=true\n"} {
		b, _ := startPlain(t, conf)
		b.mustSend("In", 0, "", "m")
		b.waitQueue("In", 0, 1)
		u := b.as("service")
		require.True(t, u.maySend("Out"))
		require.False(t, u.maySend("In"))
		permitted(t, u.do(pullRequest("g", "In", 0, 0, 0)))
		u.mustCall(codec.ReqGetMaxOffset, &codec.GetMaxOffsetRequestHeader{Topic: "In"}, nil)
		require.Contains(t, u.do(pullRequest("g", "Out", 0, 0, 0)).Remark, "no permission")
	}
}

func TestPlainFilesReload(t *testing.T) {
	t.Parallel()
	b, file := startPlain(t, "")
	u := b.as("service")
	require.NoError(t, vfs.WriteSecret(vfs.OS, file, []byte(plainAccounts+"  admin: perhaps\n")))
	require.NoError(t, vfs.WriteSecret(vfs.OS, filepath.Join(filepath.Dir(file), "acl", "team.yml"),
		[]byte("accounts: [{accessKey: teammate, secretKey: hush-teammate, defaultTopicPerm: PUB}]")))
	mate := b.as("teammate")
	b.eventually(func() bool { return mate.maySend("Out") })
	b.eventually(func() bool { return strings.Contains(b.log.String(), "plain_acl.yml: line 9") })
	require.True(t, u.maySend("Out"))
	require.NoError(t, vfs.WriteSecret(vfs.OS, file, []byte(strings.Replace(plainAccounts, "PUB", "DENY", 1))))
	b.eventually(func() bool { return !u.maySend("Out") })
}

func TestPlainAdministration(t *testing.T) {
	b, file := startPlain(t, "")
	account := &codec.CreateAccessConfigRequestHeader{AccessKey: "newcomer", SecretKey: "hush-newcomer", TopicPerms: "A=PUB"}
	b.mustCall(codec.ReqUpdateAndCreateACLConfig, account, nil)
	require.True(t, b.as("newcomer").maySend("A"))
	account.TopicPerms = "A=WRITE"
	require.Equal(t, codec.RespUpdateAndCreateACLConfigFailed, b.call(codec.ReqUpdateAndCreateACLConfig, account, nil).Code)
	require.NotContains(t, b.log.String()+string(b.mustCall(codec.ReqGetBrokerClusterACLConfig, nil, nil).Body), "hush")
	requirePrivate(t, file)

	b = b.restart()
	u := b.as("newcomer")
	require.True(t, u.maySend("A"))
	b.mustCall(codec.ReqDeleteACLConfig, &codec.DeleteAccessConfigRequestHeader{AccessKey: "newcomer"}, nil)
	require.False(t, u.maySend("A"))
	require.Contains(t, b.mustCall(codec.ReqGetBrokerClusterACLInfo, nil, nil).Get("version"), `"counter":2`)

	trust := &codec.UpdateGlobalWhiteAddrsRequestHeader{GlobalWhiteAddrs: "127.0.0.*", ACLFileFullPath: file + ".other"}
	require.Equal(t, codec.RespUpdateGlobalWhiteAddrsConfigFailed,
		b.call(codec.ReqUpdateGlobalWhiteAddrsConfig, trust, nil).Code)
	trust.ACLFileFullPath = ""
	b.mustCall(codec.ReqUpdateGlobalWhiteAddrsConfig, trust, nil)
	require.True(t, b.dialWith(client.Options{}).maySend("A"))
}
