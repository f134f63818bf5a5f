package servertls

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// clusterProtocol is the ALPN name by which a server asks another for its cluster certificate.
const clusterProtocol = "skylark-cluster"

// tokenProtocol means that tokens may stand in for signatures; see access.Signer. Only servers that authenticate requests
// offer it, because others pass a token on unchecked.
const tokenProtocol = "skylark-cluster/2"

// configs is what one version of the files yields. A field is nil if the settings do not call for it.
type configs struct {
	server  *tls.Config // of request ports
	cluster *tls.Config // of the replication port, and of request ports towards servers
	client  *tls.Config
	members *x509.CertPool
}

func (s *settings) build(f *files) (c *configs, err error) {
	c = &configs{}
	if s.listens {
		if c.server, err = s.serverConfig(f); err != nil {
			return nil, err
		}
	}
	if s.dials && s.cluster < clusterConnect {
		if c.client, err = s.clientConfig(f); err != nil {
			return nil, err
		}
	}
	if s.cluster != clusterOff {
		err = s.addCluster(c, f)
	}
	return c, err
}

// baseConfig has no session tickets, so every connection is checked against the current authorities.
func baseConfig() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true}
}

func (s *settings) serverConfig(f *files) (cfg *tls.Config, err error) {
	cfg = baseConfig()
	if s.testMode {
		cfg.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return testCertificate() }
		return cfg, nil
	}
	if cfg.Certificates, err = f.keyPair(s.server); err != nil {
		return nil, err
	}
	cfg.ClientAuth = s.clientAuth
	if s.clientAuth >= tls.VerifyClientCertIfGiven {
		trusted := []identity{s.server}
		if s.cluster != clusterOff {
			trusted = append(trusted, s.member)
		}
		cfg.ClientCAs, err = f.authorities(trusted...)
	}
	return cfg, err
}

func (s *settings) clientConfig(f *files) (cfg *tls.Config, err error) {
	cfg = baseConfig()
	if !s.testMode && s.client.certPath != "" {
		if cfg.Certificates, err = f.keyPair(s.client); err != nil {
			return nil, err
		}
	}
	// With the system's authorities the host name is checked too, because otherwise any public certificate would pass.
	switch {
	case !s.authServer:
		cfg.InsecureSkipVerify = true
	case s.client.trustPath != "":
		roots, err := f.authorities(s.client)
		if err != nil {
			return nil, err
		}
		trustAnyName(cfg, roots)
	}
	return cfg, nil
}

func (s *settings) addCluster(c *configs, f *files) error {
	own, err := f.keyPair(s.member)
	if err != nil {
		return err
	}
	if c.members, err = f.authorities(s.member); err != nil {
		return err
	}
	if err := verifyOwn(own[0], c.members); err != nil {
		return fmt.Errorf("tls.cluster.certPath=%s: want a certificate for serverAuth and clientAuth from an authority in "+
			"tls.cluster.trustCertPath: %w", s.member.certPath, err)
	}
	c.cluster = baseConfig()
	c.cluster.Certificates, c.cluster.NextProtos = own, []string{clusterProtocol}
	if s.tokens {
		c.cluster.NextProtos = []string{tokenProtocol, clusterProtocol}
	}
	if s.cluster >= clusterConnect {
		c.client = c.cluster.Clone()
		trustAnyName(c.client, c.members)
	}
	c.cluster.ClientAuth, c.cluster.ClientCAs = tls.RequireAndVerifyClientCert, c.members
	if c.server == nil {
		c.server = c.cluster
		return nil
	}
	c.server.ClientAuth = max(c.server.ClientAuth, tls.RequestClientCert) // tools show their certificates without ALPN
	c.server.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if slices.Contains(hello.SupportedProtos, clusterProtocol) {
			return c.cluster, nil
		}
		return nil, nil
	}
	return nil
}

// trustAnyName makes cfg check a server's chain but not its name, as Java does: servers are dialed by whatever address they
// registered.
func trustAnyName(cfg *tls.Config, roots *x509.CertPool) {
	cfg.InsecureSkipVerify = true
	cfg.VerifyConnection = func(state tls.ConnectionState) error {
		return verify(state.PeerCertificates, roots, x509.ExtKeyUsageServerAuth)
	}
}

func verify(chain []*x509.Certificate, roots *x509.CertPool, usage x509.ExtKeyUsage) error {
	if len(chain) == 0 {
		return errors.New("no certificate")
	}
	intermediates := x509.NewCertPool()
	for _, cert := range chain[1:] {
		intermediates.AddCert(cert)
	}
	_, err := chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates,
		KeyUsages: []x509.ExtKeyUsage{usage}})
	return err
}

// verifyOwn checks a cluster certificate as the other servers will.
func verifyOwn(own tls.Certificate, roots *x509.CertPool) error {
	chain, err := x509.ParseCertificates(slices.Concat(own.Certificate...))
	if err != nil {
		return err
	}
	if err := verify(chain, roots, x509.ExtKeyUsageServerAuth); err != nil {
		return err
	}
	return verify(chain, roots, x509.ExtKeyUsageClientAuth)
}

// testCertificate is the self-signed certificate of tls.test.mode.enable, made for the first handshake.
var testCertificate = sync.OnceValues(func() (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "localhost"}, DNSNames: []string{"localhost"},
		NotBefore: time.Now().AddDate(-1, 0, 0), NotAfter: time.Now().AddDate(100, 0, 0)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
})
