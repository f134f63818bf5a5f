// Package signature computes and verifies the request signatures of RocketMQ's ACL 1.0 and 2.0.
//
// A signature is the Base64 of the HMAC-SHA1 of the header's field values, ordered by field name, followed by the body.
package signature

import (
	"bytes"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/subtle"
	"encoding"
	"encoding/base64"
	"encoding/hex"
	"hash"
	"slices"
	"sync"

	"skylark/codec"
)

// The header fields of a signed request.
const (
	FieldAccessKey = "AccessKey"
	FieldSignature = "Signature"
)

// Size is the length of a signature.
const Size = 28

// maxKeptBytes is the largest buffer that a pooled hasher keeps.
const maxKeptBytes = 64 << 10

// maxJoinedBytes is the largest body that is copied to the header's values. Without SHA instructions, crypto/sha1 hashes
// short writes and both ends of long ones with code that takes three times as long.
const maxJoinedBytes = 8 << 10

// Key is a prepared secret. It is safe for concurrent use. Unlike crypto/hmac it keeps no hash of its own, so that any
// number of keys share a few hashers and no request allocates.
type Key struct {
	inner, outer []byte // SHA-1 states after the padded secret (RFC 2104, section 4)
	fingerprint  string
	token        []byte
}

// NewKey prepares a secret.
func NewKey(secret string) *Key {
	key := []byte(secret)
	if len(key) > sha1.BlockSize {
		sum := sha1.Sum(key)
		key = sum[:]
	}
	state := func(pad byte) []byte {
		block := bytes.Repeat([]byte{pad}, sha1.BlockSize)
		subtle.XORBytes(block, block, key)
		h := sha1.New()
		h.Write(block)
		b, _ := h.(encoding.BinaryMarshaler).MarshalBinary() // never fails
		return b
	}
	k := &Key{inner: state(0x36), outer: state(0x5c)}
	sum := sha256.Sum256(k.inner)
	k.fingerprint = hex.EncodeToString(sum[:8])
	sum = sha256.Sum256(k.outer)
	k.token = hex.AppendEncode(nil, sum[:16])
	return k
}

// Fingerprint tells secrets apart. Nothing can be signed with it.
func (k *Key) Fingerprint() string { return k.fingerprint }

// Token proves knowledge of the secret, but is the same for every request. It may only be sent to a trusted peer, over TLS.
func (k *Key) Token() string { return string(k.token) }

// HasToken reports in constant time whether c carries the Token in place of a signature.
func (k *Key) HasToken(c *codec.Command) bool {
	given := c.Lookup(FieldSignature)
	return given != nil && subtle.ConstantTimeCompare(given.Value, k.token) == 1
}

// Equal reports in constant time whether two keys have the same secret.
func (k *Key) Equal(other *Key) bool { return subtle.ConstantTimeCompare(k.inner, other.inner) == 1 }

// Sum returns the signature of c. A Signature field in c is ignored.
func (k *Key) Sum(c *codec.Command) [Size]byte {
	h := hashers.Get().(*hasher)
	defer h.release()
	return h.sum(k, c)
}

// Verify reports whether c carries the right signature. The comparison takes constant time.
func (k *Key) Verify(c *codec.Command) bool {
	given := c.Lookup(FieldSignature)
	if given == nil {
		return false
	}
	h := hashers.Get().(*hasher)
	defer h.release()
	want := h.sum(k, c)
	h.buf = given.AppendValue(h.buf[:0])
	return subtle.ConstantTimeCompare(h.buf, want[:]) == 1
}

// VerifyContent reports in constant time whether sum is the HMAC-SHA1 of content, which is how gRPC clients sign.
func (k *Key) VerifyContent(content, sum []byte) bool {
	h := hashers.Get().(*hasher)
	defer h.release()
	h.buf = h.buf[:0]
	return subtle.ConstantTimeCompare(h.mac(k, content), sum) == 1
}

// Sign returns a copy of c that is signed as accessKey. It shares c's values and body.
func (k *Key) Sign(c *codec.Command, accessKey string) *codec.Command {
	signed := *c
	signed.Fields = append(make([]codec.Field, 0, len(c.Fields)+2), c.Fields...)
	signed.Set(FieldAccessKey, accessKey)
	sum := k.Sum(&signed)
	signed.Set(FieldSignature, string(sum[:]))
	return &signed
}

type resumableHash interface {
	hash.Hash
	encoding.BinaryUnmarshaler
}

type hasher struct {
	sha   resumableHash
	order []uint64
	buf   []byte
}

var hashers = sync.Pool{New: func() any { return &hasher{sha: sha1.New().(resumableHash)} }}

func (h *hasher) release() {
	if cap(h.buf) > maxKeptBytes {
		h.buf = nil
	}
	hashers.Put(h)
}

func (h *hasher) sum(k *Key, c *codec.Command) (text [Size]byte) {
	h.buf = h.appendValues(h.buf[:0], c)
	base64.StdEncoding.Encode(text[:], h.mac(k, c.Body))
	return text
}

// mac returns the HMAC of h.buf followed by body. It overwrites h.buf.
func (h *hasher) mac(k *Key, body []byte) []byte {
	if len(body) <= maxJoinedBytes {
		h.buf, body = append(h.buf, body...), nil
	}
	_ = h.sha.UnmarshalBinary(k.inner) // the states come from MarshalBinary
	h.sha.Write(h.buf)
	h.sha.Write(body)
	h.buf = h.sha.Sum(h.buf[:0])
	_ = h.sha.UnmarshalBinary(k.outer)
	h.sha.Write(h.buf)
	return h.sha.Sum(h.buf[:0])
}

// appendValues appends the signed values. Of fields with the same name the last counts, as it does for the handlers.
func (h *hasher) appendValues(dst []byte, c *codec.Command) []byte {
	// An element of order holds the first four bytes of a name and the field's index, so most headers sort as integers.
	order := h.order[:0]
	for i := range c.Fields {
		name := c.Fields[i].Key
		if string(name) == FieldSignature || string(name) == "_UNIQUE_KEY_QUERY" && c.Version <= codec.Version493 {
			continue
		}
		rank := uint64(i)
		for j, b := range name[:min(len(name), 4)] {
			rank |= uint64(b) << (56 - 8*j)
		}
		order = append(order, rank)
	}
	h.order = order
	slices.Sort(order)
	byName := func(a, b uint64) int { return bytes.Compare(c.Fields[uint32(a)].Key, c.Fields[uint32(b)].Key) }
	for len(order) > 0 {
		n := 1
		for n < len(order) && order[n]>>32 == order[0]>>32 {
			n++
		}
		if n > 1 {
			slices.SortStableFunc(order[:n], byName)
		}
		for i, rank := range order[:n] {
			if i == n-1 || byName(rank, order[i+1]) != 0 {
				dst = c.Fields[uint32(rank)].AppendValue(dst)
			}
		}
		order = order[n:]
	}
	return dst
}
