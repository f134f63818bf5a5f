package skylarktest

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"skylark/client"
	"skylark/internal/certs"
)

// WithCredentials turns on ACL 2.0, with one super user.
func WithCredentials(accessKey, secretKey string) Option {
	return func(s *settings) { s.user = &client.Credentials{AccessKey: accessKey, SecretKey: secretKey} }
}

// WithTLS makes the name server and the broker refuse plain connections. See System.TLSConfig and System.CAFile.
func WithTLS() Option { return func(s *settings) { s.tls = true } }

// TLSConfig returns a client configuration that trusts the system, or nil without WithTLS.
func (s *System) TLSConfig() *tls.Config { return s.tls.Clone() }

// CAFile returns the PEM file of the system's certificate authority, or "" without WithTLS.
func (s *System) CAFile() string { return s.caFile }

// aclProperties returns the broker's keys for WithCredentials.
func aclProperties(user *client.Credentials) map[string]string {
	first, _ := json.Marshal(map[string]string{"username": user.AccessKey, "password": user.SecretKey}) // strings always encode
	return map[string]string{"authenticationEnabled": "true", "authorizationEnabled": "true",
		"initAuthenticationUser":               string(first),
		"innerClientAuthenticationCredentials": `{"accessKey":"skylarktest","secretKey":"` + rand.Text() + `"}`}
}

// setUpTLS writes a new certificate and returns the servers' keys for it.
func (s *System) setUpTLS(t testing.TB) map[string]string {
	t.Helper()
	ca, err := certs.NewAuthority(30 * 24 * time.Hour)
	if err != nil {
		t.Fatalf("skylarktest: %v", err)
	}
	dir := t.TempDir()
	cert, key := filepath.Join(dir, "server.pem"), filepath.Join(dir, "server.key")
	s.caFile, s.tls = filepath.Join(dir, "ca.pem"), &tls.Config{RootCAs: x509.NewCertPool()}
	s.tls.RootCAs.AppendCertsFromPEM(ca.Cert)
	pair, err := ca.Issue("skylarktest", "localhost", "127.0.0.1")
	if err := errors.Join(err, os.WriteFile(s.caFile, ca.Cert, 0o644), os.WriteFile(cert, pair.Cert, 0o644),
		os.WriteFile(key, pair.Key, 0o600)); err != nil {
		t.Fatalf("skylarktest: %v", err)
	}
	return map[string]string{"tls.server.mode": "enforcing", "tls.test.mode.enable": "false", "tls.server.certPath": cert,
		"tls.server.keyPath": key, "tls.client.authServer": "true", "tls.client.trustCertPath": s.caFile}
}
