package servertls

import (
	"crypto/tls"

	"skylark/config"
)

// clusterMode is tls.cluster.mode. Servers in neighboring modes work together.
type clusterMode int

const (
	clusterOff clusterMode = iota
	clusterAccept
	clusterConnect
	clusterRequire
)

var clusterModes = map[string]clusterMode{
	"off": clusterOff, "accept": clusterAccept, "connect": clusterConnect, "require": clusterRequire,
}

// identity is one group of keys, such as tls.server.*.
type identity struct {
	prefix                                    string
	certPath, keyPath, keyPassword, trustPath string
}

type settings struct {
	listens, enforcing, dials bool
	testMode, authServer      bool
	tokens                    bool // see tokenProtocol
	clientAuth                tls.ClientAuthType
	cluster                   clusterMode
	server, client, member    identity
}

func settingsOf(set *config.Set) settings {
	o := set.Own()
	enforcing := o.TlsServerMode == "enforcing"
	authenticates, _ := set.Lookup("authenticationEnabled") // not every server has the key
	return settings{
		listens:    o.TlsServerMode != "disabled" && (o.TlsTestModeEnable || o.TlsServerCertPath != ""),
		enforcing:  enforcing,
		dials:      set.Client().UseTLS || o.TlsEnable || enforcing && !set.Given("useTLS") && !set.Given("tls.enable"),
		tokens:     authenticates == "true",
		testMode:   o.TlsTestModeEnable,
		authServer: o.TlsClientAuthServer,
		clientAuth: clientAuth(o.TlsClientAuth, o.TlsServerAuthClient),
		cluster:    clusterModes[o.TlsClusterMode],

		server: identity{"tls.server", o.TlsServerCertPath, o.TlsServerKeyPath, o.TlsServerKeyPassword, o.TlsServerTrustCertPath},
		client: identity{"tls.client", o.TlsClientCertPath, o.TlsClientKeyPath, o.TlsClientKeyPassword, o.TlsClientTrustCertPath},
		member: identity{"tls.cluster", o.TlsClusterCertPath, o.TlsClusterKeyPath, o.TlsClusterKeyPassword,
			o.TlsClusterTrustCertPath},
	}
}

func clientAuth(need string, verify bool) tls.ClientAuthType {
	switch {
	case need == "require" && verify:
		return tls.RequireAndVerifyClientCert
	case need == "require":
		return tls.RequireAnyClientCert
	case need == "optional" && verify:
		return tls.VerifyClientCertIfGiven
	case need == "optional":
		return tls.RequestClientCert
	}
	return tls.NoClientCert
}
