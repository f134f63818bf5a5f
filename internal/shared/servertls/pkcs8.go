package servertls

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"crypto/pbkdf2"
	"crypto/rc4"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"hash"
	"slices"
	"unicode/utf16"
)

// Object identifiers of the password-based schemes of PKCS #5 and PKCS #12.
const (
	oidPBES2      = "1.2.840.113549.1.5.13"
	oidPBKDF2     = "1.2.840.113549.1.5.12"
	oidSHA1RC4    = "1.2.840.113549.1.12.1.1"
	oidSHA1Triple = "1.2.840.113549.1.12.1.3"
)

// maxIterations keeps a damaged key from stalling the start.
const maxIterations = 5_000_000

var (
	pbkdf2Hashes = map[string]func() hash.Hash{
		"": sha1.New, "1.2.840.113549.2.7": sha1.New, "1.2.840.113549.2.9": sha256.New,
		"1.2.840.113549.2.10": sha512.New384, "1.2.840.113549.2.11": sha512.New,
	}
	tripleDES  = cbcCipher{24, des.NewTripleDESCipher}
	cbcCiphers = map[string]cbcCipher{
		"2.16.840.1.101.3.4.1.2": {16, aes.NewCipher}, "2.16.840.1.101.3.4.1.22": {24, aes.NewCipher},
		"2.16.840.1.101.3.4.1.42": {32, aes.NewCipher}, "1.2.840.113549.3.7": tripleDES,
	}

	errKeyPassword = errors.New("the key is encrypted, and keyPassword is missing or wrong")
	errKeyFormat   = errors.New("the key is damaged or its encryption is not supported; " +
		"convert it with openssl pkcs8 -topk8 -v2 aes-256-cbc")
)

// decryptKey returns a PEM file with the plain form of the encrypted PKCS #8 key in data, or data if it has none.
func decryptKey(data []byte, password string) ([]byte, error) {
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if block.Headers["DEK-Info"] != "" {
			return nil, errKeyFormat
		}
		if block.Type == "ENCRYPTED PRIVATE KEY" {
			der, err := decryptPKCS8(block.Bytes, password)
			if err != nil {
				return nil, err
			}
			if _, err := x509.ParsePKCS8PrivateKey(der); err != nil {
				return nil, errKeyPassword
			}
			return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
		}
	}
	return data, nil
}

func unmarshal(der []byte, v any) bool {
	_, err := asn1.Unmarshal(der, v)
	return err == nil
}

// derivation holds the parameters of PBKDF2. PKCS #12 has only the first two.
type derivation struct {
	Salt       []byte
	Iterations int
	KeyLength  int                      `asn1:"optional"`
	PRF        pkix.AlgorithmIdentifier `asn1:"optional"`
}

func (d *derivation) parse(scheme pkix.AlgorithmIdentifier) bool {
	return unmarshal(scheme.Parameters.FullBytes, d) && d.Iterations > 0 && d.Iterations <= maxIterations
}

func decryptPKCS8(der []byte, password string) ([]byte, error) {
	var info struct {
		Scheme pkix.AlgorithmIdentifier
		Data   []byte
	}
	if !unmarshal(der, &info) {
		return nil, errKeyFormat
	}
	const forKey, forIV = 1, 2
	var d derivation
	switch scheme := info.Scheme.Algorithm.String(); {
	case scheme == oidPBES2:
		return decryptPBES2(info.Scheme.Parameters.FullBytes, info.Data, password)
	case scheme == oidSHA1Triple && d.parse(info.Scheme):
		key, iv := d.pkcs12(password, forKey, tripleDES.keyBytes), d.pkcs12(password, forIV, des.BlockSize)
		return tripleDES.decrypt(key, iv, info.Data)
	case scheme == oidSHA1RC4 && d.parse(info.Scheme):
		stream, err := rc4.NewCipher(d.pkcs12(password, forKey, 16))
		if err != nil {
			return nil, err
		}
		plain := make([]byte, len(info.Data))
		stream.XORKeyStream(plain, info.Data)
		return plain, nil
	}
	return nil, errKeyFormat
}

func decryptPBES2(parameters, data []byte, password string) ([]byte, error) {
	var scheme struct{ KDF, Cipher pkix.AlgorithmIdentifier }
	var d derivation
	var iv []byte
	if !unmarshal(parameters, &scheme) || scheme.KDF.Algorithm.String() != oidPBKDF2 || !d.parse(scheme.KDF) ||
		!unmarshal(scheme.Cipher.Parameters.FullBytes, &iv) {
		return nil, errKeyFormat
	}
	newHash, c := pbkdf2Hashes[d.PRF.Algorithm.String()], cbcCiphers[scheme.Cipher.Algorithm.String()]
	if newHash == nil || c.newBlock == nil {
		return nil, errKeyFormat
	}
	key, err := pbkdf2.Key(newHash, password, d.Salt, d.Iterations, c.keyBytes)
	if err != nil {
		return nil, err
	}
	return c.decrypt(key, iv, data)
}

type cbcCipher struct {
	keyBytes int
	newBlock func(key []byte) (cipher.Block, error)
}

func (c cbcCipher) decrypt(key, iv, data []byte) ([]byte, error) {
	block, err := c.newBlock(key)
	if err != nil || len(iv) != block.BlockSize() || len(data) == 0 || len(data)%len(iv) != 0 {
		return nil, errKeyFormat
	}
	plain := make([]byte, len(data))
	cipher.NewCBCDecrypter(block, iv).CryptBlocks(plain, data)
	padding := int(plain[len(plain)-1])
	if padding == 0 || padding > len(iv) {
		return nil, errKeyPassword
	}
	return plain[:len(plain)-padding], nil
}

// pkcs12 derives n bytes by the key derivation of PKCS #12 with SHA-1.
func (d *derivation) pkcs12(password string, purpose byte, n int) (out []byte) {
	var wide []byte
	for _, unit := range utf16.Encode([]rune(password + "\x00")) {
		wide = binary.BigEndian.AppendUint16(wide, unit)
	}
	input := slices.Concat(fillBlocks(d.Salt), fillBlocks(wide))
	for len(out) < n {
		sum := sha1.Sum(slices.Concat(fillBlocks([]byte{purpose}), input))
		for range d.Iterations - 1 {
			sum = sha1.Sum(sum[:])
		}
		out = append(out, sum[:]...)
		addend := fillBlocks(sum[:])
		for block := range slices.Chunk(input, sha1.BlockSize) { // block += addend + 1
			for i, carry := len(block)-1, 1; i >= 0; i-- {
				carry += int(block[i]) + int(addend[i])
				block[i], carry = byte(carry), carry>>8
			}
		}
	}
	return out[:n]
}

// fillBlocks repeats b up to a whole number of SHA-1 blocks.
func fillBlocks(b []byte) []byte {
	blocks := (len(b) + sha1.BlockSize - 1) / sha1.BlockSize
	return bytes.Repeat(b, sha1.BlockSize)[:blocks*sha1.BlockSize]
}
