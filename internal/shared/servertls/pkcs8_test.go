package servertls

import (
	"encoding/pem"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/testkit/testcert"
)

const password = "pässword"

var opensslSchemes = []string{
	"-v2 aes-256-cbc", "-v2 aes-128-cbc -v2prf hmacWithSHA1", "-v2 aes-192-cbc -v2prf hmacWithSHA384",
	"-v2 des3 -v2prf hmacWithSHA512", "-v1 PBE-SHA1-3DES", "-v1 PBE-SHA1-RC4-128 -provider legacy -provider default",
}

func encrypt(t testing.TB, keyPath, scheme string) []byte {
	args := append([]string{"pkcs8", "-topk8", "-in", keyPath, "-passout", "pass:" + password}, strings.Fields(scheme)...)
	out, err := exec.Command("openssl", args...).Output()
	if err != nil {
		t.Skipf("openssl %s: %v", scheme, err)
	}
	return out
}

func TestEncryptedKeys(t *testing.T) {
	cert := testcert.NewAuthority(t)
	want, err := os.ReadFile(cert.KeyPath)
	require.NoError(t, err)
	for _, scheme := range opensslSchemes {
		t.Run(scheme, func(t *testing.T) {
			encrypted := encrypt(t, cert.KeyPath, scheme)
			got, err := decryptKey(encrypted, password)
			require.NoError(t, err)
			require.Equal(t, string(want), string(got))
			for _, wrong := range []string{"", "other"} {
				_, err = decryptKey(encrypted, wrong)
				require.ErrorIs(t, err, errKeyPassword)
			}
		})
	}
	_, err = decryptKey(encrypt(t, cert.KeyPath, "-scrypt"), password)
	require.ErrorIs(t, err, errKeyFormat)
}

func FuzzDecryptPKCS8(f *testing.F) {
	cert := testcert.NewAuthority(f)
	for _, scheme := range opensslSchemes {
		block, _ := pem.Decode(encrypt(f, cert.KeyPath, scheme+" -iter 2"))
		f.Add(block.Bytes)
	}
	f.Fuzz(func(t *testing.T, der []byte) {
		if plain, err := decryptPKCS8(der, password); err == nil {
			require.Less(t, len(plain), len(der))
		}
	})
}
