package brokertest

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
)

const ACLConf = `authenticationEnabled=true
authorizationEnabled=true
innerClientAuthenticationCredentials={"accessKey":"root","secretKey":"hush-root"}
`

func Credentials(name string) client.Credentials {
	return client.Credentials{AccessKey: name, SecretKey: "hush-" + name}
}

func (b *Instance) As(name string) *Peer {
	return b.DialWith(client.Options{Credentials: Credentials(name)})
}

func (p *Peer) CallJSON(code int, header, content any) *codec.Command {
	data, err := body.Encode(content)
	require.NoError(p.T, err)
	return p.Call(code, header, data)
}

func (p *Peer) PutUser(code int, name string, info body.UserInfo) *codec.Command {
	return p.CallJSON(code, &codec.UserRequestHeader{Username: name}, &info)
}

// AddUser creates a user with grants of the form "resource actions [source]" and connects as that user.
func (b *Instance) AddUser(name string, grants ...string) *Peer {
	Permitted(b.T, b.PutUser(codec.ReqAuthCreateUser, name, body.UserInfo{Password: "hush-" + name}))
	policy := &body.ACLPolicy{}
	for _, g := range grants {
		f := strings.Fields(g)
		policy.Entries = append(policy.Entries,
			&body.ACLEntry{Resource: f[0], Actions: strings.Split(f[1], ","), SourceIPs: f[2:], Decision: "Allow"})
	}
	if len(grants) > 0 {
		Permitted(b.T, b.CallJSON(codec.ReqAuthCreateACL, nil,
			&body.ACLInfo{Subject: "User:" + name, Policies: []*body.ACLPolicy{policy}}))
	}
	return b.As(name)
}

func Permitted(t testing.TB, resp *codec.Command) {
	t.Helper()
	require.Equal(t, codec.RespSuccess, resp.Code, resp.Remark)
}

func Forbidden(t testing.TB, resp *codec.Command) {
	t.Helper()
	require.Equal(t, codec.RespNoPermission, resp.Code, resp.Remark)
	require.Empty(t, resp.Body)
}

// LogOffset is the position of the record a send answer tells of.
func LogOffset(t testing.TB, sent *codec.Command) codec.PhyOffset {
	t.Helper()
	_, at, err := codec.ParseOffsetMsgID(sent.Get("msgId"))
	require.NoError(t, err)
	return at
}

func (p *Peer) MaySend(topic string) bool {
	return p.Send(topic, 0, "", []byte("m")).Code == codec.RespSuccess
}

func (b *Instance) AwaitUser(name string, exists bool) {
	b.Eventually(func() bool { return (len(b.Access.ACLs("User:"+name, "")) > 0) == exists })
}
