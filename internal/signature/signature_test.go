package signature

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
)

func FuzzSumMatchesHMAC(f *testing.F) {
	f.Add("secret", "b=2,a=1,AccessKey=me,a=3,Signature=x", []byte("body"))
	f.Add(strings.Repeat("k", 65), "queueOffset=1,queueId=2,queue=3,queueId=4,q\x00=5,q=6,=7", []byte{})
	f.Add("secret", "a=1", make([]byte, maxJoinedBytes))
	f.Add("secret", "a=1", make([]byte, maxJoinedBytes+1))
	f.Fuzz(func(t *testing.T, secret, fields string, body []byte) {
		c, values := &codec.Command{Version: codec.Version533, Body: body}, map[string]string{}
		for field := range strings.SplitSeq(fields, ",") {
			name, value, _ := strings.Cut(field, "=")
			c.Fields = append(c.Fields, codec.Field{Key: []byte(name), Value: []byte(value)})
			values[name] = value
		}
		delete(values, FieldSignature)
		mac := hmac.New(sha1.New, []byte(secret))
		for _, name := range slices.Sorted(maps.Keys(values)) {
			mac.Write([]byte(values[name]))
		}
		mac.Write(body)
		key := NewKey(secret)
		sum := key.Sum(c)
		require.Equal(t, base64.StdEncoding.EncodeToString(mac.Sum(nil)), string(sum[:]))
		require.True(t, key.Verify(key.Sign(c, "me")))
		require.False(t, NewKey(secret+"x").Verify(key.Sign(c, "me")))
	})
}

func TestOldClientsDoNotSignUniqueKeyQuery(t *testing.T) {
	key := NewKey("secret")
	for version, valid := range map[int]bool{codec.Version493: true, codec.Version494: false} {
		c := key.Sign(&codec.Command{Version: version}, "me")
		c.Set("_UNIQUE_KEY_QUERY", "true")
		require.Equal(t, valid, key.Verify(c))
	}
}

// Servers that were built with different versions of Go must agree on it.
func TestTokenKeepsItsValue(t *testing.T) {
	require.Equal(t, "a589e630ce3c13352d10025c783f3086", NewKey("secret").Token())
}
