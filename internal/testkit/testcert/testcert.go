// Package testcert makes certificate authorities and certificates for tests.
package testcert

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Cert is a certificate and its key, also as PEM files in a temporary directory.
type Cert struct {
	Pair              tls.Certificate
	CertPath, KeyPath string
}

// NewAuthority returns a self-signed authority.
func NewAuthority(t testing.TB) *Cert {
	return create(t, &x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}, nil)
}

// Issue returns a certificate for localhost that c has signed. Without usages it is good for all.
func (c *Cert) Issue(t testing.TB, usages ...x509.ExtKeyUsage) *Cert {
	return create(t, &x509.Certificate{DNSNames: []string{"localhost"}, ExtKeyUsage: usages}, c)
}

// Client returns the configuration of a client that trusts every server and always shows c.
func (c *Cert) Client() *tls.Config {
	return &tls.Config{InsecureSkipVerify: true,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &c.Pair, nil }}
}

// Settings issues a certificate and returns the keys below prefix, such as "tls.server", that use it and trust c.
func (c *Cert) Settings(t testing.TB, prefix string) map[string]string {
	own := c.Issue(t)
	return map[string]string{
		prefix + ".certPath": own.CertPath, prefix + ".keyPath": own.KeyPath, prefix + ".trustCertPath": c.CertPath,
	}
}

// WithByteOrderMarks rewrites each file of c as two joined copies that both begin with the mark.
func (c *Cert) WithByteOrderMarks(t testing.TB) *Cert {
	for _, name := range []string{c.CertPath, c.KeyPath} {
		data, err := os.ReadFile(name)
		require.NoError(t, err)
		marked := "\ufeff" + string(data)
		require.NoError(t, os.WriteFile(name, []byte(marked+marked), 0o600))
	}
	return c
}

func create(t testing.TB, template *x509.Certificate, issuer *Cert) *Cert {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	template.Subject = pkix.Name{CommonName: rand.Text()}
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().AddDate(0, 0, 1)
	parent, signer := template, any(key)
	if issuer != nil {
		parent, signer = issuer.Pair.Leaf, issuer.Pair.PrivateKey
	}
	cert, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), signer)
	require.NoError(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(t, err)

	dir := t.TempDir()
	c := &Cert{CertPath: filepath.Join(dir, "cert.pem"), KeyPath: filepath.Join(dir, "key.pem")}
	require.NoError(t, os.WriteFile(c.CertPath, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), 0o600))
	require.NoError(t, os.WriteFile(c.KeyPath, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}), 0o600))
	c.Pair, err = tls.LoadX509KeyPair(c.CertPath, c.KeyPath)
	require.NoError(t, err)
	return c
}
