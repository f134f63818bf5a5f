package proxy_test

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"net"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/signature"
	"skylark/internal/testkit/grpcclient"
	"skylark/internal/testkit/testcert"
	"skylark/proxy"
	"skylark/reactor/engines"
)

func clusterTLS(t *testing.T, ca *testcert.Cert) string {
	settings := " tls.cluster.mode=connect "
	for key, value := range ca.Settings(t, "tls.cluster") {
		settings += key + "=" + value + " "
	}
	return settings
}

// onEachRelay runs a test with access control on each engine, with and without mutual TLS.
func onEachRelay(t *testing.T, test func(s *system, p *proxy.Proxy)) {
	t.Parallel()
	for _, engine := range []string{"auto", "epoll", "std"} {
		for name, secure := range map[string]string{"plain": "", "TLS": clusterTLS(t, testcert.NewAuthority(t))} {
			t.Run(engine+"/"+name, func(t *testing.T) {
				s := newSystemWith(t, secure, enforcing+secure)
				s.addAlice()
				o := proxyOptions(t, "reactorLoops=2 namesrvAddr="+s.namesrv+enforcing+secure)
				o.NewEngine = engines.ByName(engine, quiet)
				p, err := proxy.Start(o)
				require.NoError(t, err)
				s.closeAtEnd(p.Close)
				test(s, p)
			})
		}
	}
}

func newSend(topic string, content []byte) *codec.Command {
	req := codec.NewRequest(codec.ReqSendMessageV2)
	(&codec.SendMessageHeader{BrokerName: []byte("a"), Topic: []byte(topic), ProducerGroup: []byte("P"),
		DefaultTopic: []byte(codec.AutoCreateTopicKey)}).Encode(req)
	req.Body = content
	return req
}

// pipeline writes all requests at once, and returns the responses in the order of their arrival.
func (s *system) pipeline(conn net.Conn, requests ...*codec.Command) []codec.Command {
	var frames []byte
	for _, req := range requests {
		frames = signature.NewKey(alice.SecretKey).Sign(req, alice.AccessKey).AppendTo(frames)
	}
	_, err := conn.Write(frames)
	require.NoError(s, err)
	responses := make([]codec.Command, len(requests))
	for i := range responses {
		frame := make([]byte, 4)
		_, err := io.ReadFull(conn, frame)
		require.NoError(s, err)
		frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
		_, err = io.ReadFull(conn, frame[4:])
		require.NoError(s, err)
		f, _, _, err := codec.SplitFrame(frame, len(frame))
		require.NoError(s, errors.Join(err, responses[i].Decode(f)))
	}
	return responses
}

func (s *system) connect(p *proxy.Proxy) net.Conn {
	conn, err := net.Dial("tcp", p.RemotingAddr())
	require.NoError(s, err)
	s.Cleanup(func() { _ = conn.Close() })
	require.NoError(s, conn.SetDeadline(time.Now().Add(waitLimit)))
	return conn
}

func TestEachResponseBelongsToItsRequest(t *testing.T) {
	onEachRelay(t, func(s *system, p *proxy.Proxy) {
		conn, consumer := s.connect(p), s.dial(p.RemotingAddr(), client.Options{Credentials: alice})
		for _, sizes := range [][]int{{1}, {1, 100, 5000, 40000}, {4 << 20, 1, 4 << 20, 300000}} {
			var requests []*codec.Command
			for i, size := range slices.Concat(sizes, []int{7, 7, 7, 7}) {
				req := newSend("T", bytes.Repeat([]byte{byte(i)}, size))
				req.Opaque, req.Type = int32(i), codec.SerializeType(i%2)
				requests = append(requests, req)
			}
			denied := requests[len(sizes)+1] // the requests after it take the queues
			denied.Set("b", "Secret")
			for _, resp := range s.pipeline(conn, requests...) {
				req := requests[resp.Opaque]
				if require.Equal(s, req.Type, resp.Type); req == denied {
					require.Contains(s, resp.Remark, "no permission")
					continue
				}
				offset, err := strconv.Atoi(resp.Get("queueOffset"))
				require.NoError(s, err, resp.Remark)
				s.eventually(func() bool { // the queue's entry may follow the response
					end, err := s.admin.MaxOffset(s.Context(), s.addr("a"), "T", 0)
					return err == nil && int(end) > offset
				})
				got, err := consumer.Pull(s.Context(), consumer.addr,
					client.PullRequest{Group: "G", Topic: "T", QueueOffset: codec.QueueOffset(offset), MaxMsgNums: 1})
				require.NoError(s, err)
				rec, err := codec.ParseRecord(got.Body, false)
				require.NoError(s, err)
				require.True(s, bytes.Equal(req.Body, rec.Body))
			}
		}
	})
}

func TestRequestsMayShareAnOpaque(t *testing.T) {
	onEachRelay(t, func(s *system, p *proxy.Proxy) {
		conn, req, offsets := s.connect(p), newSend("T", []byte("x")), map[string]bool{}
		for _, req.Opaque = range []int32{7, 7, math.MinInt32 + 5} {
			for _, resp := range s.pipeline(conn, req, req, req) {
				require.Equal(s, req.Opaque, resp.Opaque)
				offsets[resp.Get("queueOffset")] = true
			}
		}
		require.Len(s, offsets, 9)
	})
}

func TestRevocationAppliesAtOnceOnAnOpenConnection(t *testing.T) {
	onEachRelay(t, func(s *system, p *proxy.Proxy) {
		conn, req := s.connect(p), newSend("T", []byte("x"))
		req.Set("skylarkForUser", root.AccessKey) // counts for nothing
		producer := s.grpcClient(p, grpcclient.Options{Topic: "T", Credentials: alice})
		sendGRPC := func() error {
			_, err := producer.Send(s.Context(), producer.NewMessage([]byte("x")))
			return err
		}
		update := func(name string, to body.UserInfo) {
			_, err := s.direct("a").ask(codec.ReqAuthUpdateUser, &codec.UserRequestHeader{Username: name}, &to)
			require.NoError(s, err)
		}
		for _, change := range []body.UserInfo{{UserStatus: "disable"}, {Password: "another-secret"}} {
			for range 3 {
				require.Empty(s, s.pipeline(conn, req)[0].Remark)
			}
			update(alice.AccessKey, change)
			require.Equal(s, codec.RespNoPermission, s.pipeline(conn, req)[0].Code)
			update(alice.AccessKey, body.UserInfo{UserStatus: "enable", Password: alice.SecretKey})

			require.NoError(s, sendGRPC())
			update(alice.AccessKey, change)
			require.Regexp(s, "FORBIDDEN|UNAUTHORIZED", sendGRPC())
			update(alice.AccessKey, body.UserInfo{UserStatus: "enable", Password: alice.SecretKey})
		}
	})
}

func TestTokenNeedsAClusterCertificateAndTheSecret(t *testing.T) {
	t.Parallel()
	ca := testcert.NewAuthority(t)
	secure := clusterTLS(t, ca)
	s := newSystemWith(t, secure, enforcing+secure)
	member := ca.Issue(t, x509.ExtKeyUsageClientAuth).Client()
	older := member.Clone()
	member.NextProtos, older.NextProtos = []string{"skylark-cluster/2", "skylark-cluster"}, []string{"skylark-cluster"}
	for i, c := range []struct {
		addr, secret string
		tls          *tls.Config
		want         int
	}{
		{s.addr("a"), root.SecretKey, member, codec.RespSuccess},
		{s.addr("a"), root.SecretKey, older, codec.RespNoPermission},
		{s.addProxy(secure).RemotingAddr(), root.SecretKey, nil, codec.RespNoPermission},
		{s.addr("a"), "wrong", member, codec.RespNoPermission},
		{s.addr("a"), root.SecretKey, nil, codec.RespNoPermission},
		{s.addr("a"), root.SecretKey, &tls.Config{InsecureSkipVerify: true}, codec.RespNoPermission},
		{s.addProxy(enforcing + secure).RemotingAddr(), root.SecretKey, member, codec.RespNoPermission},
	} {
		req := newSend("T", []byte("x"))
		req.Set(signature.FieldAccessKey, root.AccessKey)
		req.Set(signature.FieldSignature, signature.NewKey(c.secret).Token())
		resp, err := s.dial(c.addr, client.Options{TLS: c.tls}).Call(t.Context(), c.addr, req)
		require.NoError(t, err, i)
		require.Equal(t, c.want, resp.Code, "%d: %s", i, resp.Remark)
	}
}
