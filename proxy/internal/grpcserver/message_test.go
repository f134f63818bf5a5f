package grpcserver

import (
	"bytes"
	"crypto/md5"
	"fmt"
	"hash/crc32"
	"net/netip"
	"strings"
	"testing"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skylark/broker/pop"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/backend"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func sampleMessage() *v2.Message {
	return &v2.Message{Topic: &v2.Resource{Name: "T"}, Body: bytes.Repeat([]byte("body"), 5000),
		UserProperties: map[string]string{"a": "1", "属性": strings.Repeat("é", 200)},
		SystemProperties: &v2.SystemProperties{Tag: new("tag"), Keys: []string{"k1", "k2"}, MessageId: "id", BornHost: "host",
			BodyEncoding: v2.Encoding_IDENTITY, MessageType: v2.MessageType_DELAY, MessageGroup: new("g"), TraceContext: new("t"),
			BornTimestamp: timestamppb.New(time.UnixMilli(1234)), DeliveryTimestamp: timestamppb.New(time.UnixMilli(5678))}}
}

func TestMessageSurvivesItsRecord(t *testing.T) {
	want, got := sampleMessage(), &v2.Message{}
	data, err := proto.Marshal(want)
	require.NoError(t, err)
	var in incoming
	in.decode(fieldReader{rest: data, malformed: new(bool)})
	out := &outgoing{topic: "T", receipt: receipt{pop.Receipt{Broker: "b", QueueID: 3, Offset: 7}, 99, "", false},
		Record: codec.Record{Body: in.body, Properties: in.appendProperties(nil, in.topic[1]), QueueID: 3, QueueOffset: 7,
			StoreHost: netip.MustParseAddrPort("127.0.0.1:1"), StoreTimestamp: 2001}}
	require.NoError(t, proto.Unmarshal(new(Server).appendMessage(nil, out, codec.LanguageOther), got))
	proto.Merge(want.SystemProperties, &v2.SystemProperties{QueueId: 3, QueueOffset: new(int64(7)), StoreHost: "127.0.0.1:1",
		StoreTimestamp: timestamppb.New(time.UnixMilli(2001)), DeliveryAttempt: new(int32(1)),
		ReceiptHandle: new("0 0 0 0 0 b 3 7 99"),
		BodyDigest:    &v2.Digest{Type: v2.DigestType_MD5, Checksum: fmt.Sprintf("%X", md5.Sum(want.Body))}})
	require.True(t, proto.Equal(want, got), "%v", got.SystemProperties)
}

func TestDigestHasOneSpelling(t *testing.T) {
	for i := range 256 {
		payload, p := []byte{byte(i)}, &v2.SystemProperties{}
		require.NoError(t, proto.Unmarshal(appendDigest(nil, payload, codec.LanguageJava), p))
		want := fmt.Sprintf("%X", crc32.ChecksumIEEE(payload))
		if len(want) < 8 {
			want = fmt.Sprintf("%X", md5.Sum(payload))
		}
		require.Equal(t, want, p.BodyDigest.Checksum)
	}
}

// The decoder agrees with the generated one wherever that succeeds.
func FuzzDecodeMessage(f *testing.F) {
	sample := sampleMessage()
	sample.Body = []byte("x")
	seed, _ := proto.Marshal(sample)
	f.Add(seed)
	f.Add(seed[:len(seed)/2])
	f.Fuzz(func(t *testing.T, data []byte) {
		var in incoming
		malformed, want := false, &v2.Message{}
		in.decode(fieldReader{rest: data, malformed: &malformed})
		if in.appendProperties(nil, in.topic[1]); proto.Unmarshal(data, want) != nil {
			return
		}
		p := want.SystemProperties
		require.False(t, malformed)
		require.Equal(t, []any{want.Topic.GetName(), string(want.Body), p.GetTag(), p.GetMessageId(), p.GetMessageGroup(),
			p.GetDeliveryTimestamp().GetSeconds()},
			[]any{string(in.topic[1]), string(in.body), string(in.tag), string(in.id), string(in.group), in.delivery.seconds})
	})
}

func FuzzDecodeAck(f *testing.F) {
	seed, _ := proto.Marshal(&v2.AckMessageRequest{Topic: &v2.Resource{Name: "T"}, Group: &v2.Resource{Name: "G"},
		Entries: []*v2.AckMessageEntry{{MessageId: "id", ReceiptHandle: "r"}}})
	f.Add(seed)
	f.Fuzz(func(t *testing.T, data []byte) {
		_, topic, group, entries, err := decodeAck(data)
		if want := new(v2.AckMessageRequest); proto.Unmarshal(data, want) == nil && err == nil {
			require.Equal(t, []any{want.Topic.GetName(), want.Group.GetName(), len(want.Entries), want.Entries[0].ReceiptHandle},
				[]any{topic, group, len(entries), string(entries[0].fields[1])})
		}
	})
}

// Whatever a remoting client has stored, a gRPC client can decode it.
func FuzzEncodeMessage(f *testing.F) {
	f.Add([]byte("TAGS\x01\xff\x02\xc3\x01v\x02BORN_TIMESTAMP\x01-5\x02KEYS\x01  a"), []byte("x"), int32(1))
	s := &Server{inflations: make(chan struct{}, 1)}
	f.Fuzz(func(t *testing.T, props, payload []byte, sysFlag int32) {
		m, out := &v2.Message{}, &outgoing{Record: codec.Record{Properties: props, Body: payload, SysFlag: sysFlag}}
		require.NoError(t, proto.Unmarshal(s.appendMessage(nil, out, codec.LanguageGo), m))
		require.NoError(t, m.SystemProperties.BornTimestamp.CheckValid())
	})
}

// What parses is the same after printing and parsing it again.
func FuzzHandles(f *testing.F) {
	f.Add("1 2 3 4 1 broker-a 5 6 7")
	f.Add("1-2-broker-a")
	f.Add("MQv2-HMAC-SHA1 Credential=u//s, Signature=aB")
	f.Fuzz(func(t *testing.T, text string) {
		if r, err := parseReceipt(text); err == nil {
			again, _ := parseReceipt(r.String())
			require.Equal(t, r, again)
		}
		if id, err := parseTransactionID(text); err == nil {
			again, _ := parseTransactionID(id.String())
			require.Equal(t, id, again)
		}
		if cred, err := parseAuthorization(text, "now"); err == nil && text != "" {
			require.NotEmpty(t, cred.User)
		}
	})
}

// The queues were computed with the Guava of RocketMQ 5.3.3.
func TestMessageGroupsGetJavasQueues(t *testing.T) {
	route := &backend.Topic{Brokers: []body.QueueData{{Perm: codec.PermWrite, WriteQueueNums: 1000}}}
	for group, want := range map[string]int32{"one": 113, "order-4711": 400, "customer/42": 760} {
		_, id, _ := writeQueue(route, []byte(group), 0)
		require.Equal(t, want, id, group)
	}
}
