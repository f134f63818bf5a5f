package config

import "strings"

// checkTLS refuses TLS settings that are incomplete or would not give the protection they ask for. It reads no file.
func checkTLS(sn snapshot, rep *report) {
	own := pick[OwnConfig](sn)
	if own.TlsServerMode != "disabled" {
		checkServerTLS(own, rep)
	}
	if own.TlsEnable || pick[NettyClientConfig](sn).UseTLS || own.TlsServerMode == "enforcing" {
		if own.TlsTestModeEnable && own.TlsClientAuthServer {
			rep.add("tls.client.authServer", "true", testModeChecksNothing)
		}
		if !own.TlsTestModeEnable {
			checkKeyPair("tls.client", own.TlsClientCertPath, own.TlsClientKeyPath, rep)
		}
	}
	switch {
	case own.TlsClusterMode == "off" && own.TlsClusterCertPath != "":
		rep.warn("tls.cluster.certPath", own.TlsClusterCertPath, "has no effect with tls.cluster.mode=off")
	case own.TlsClusterMode == "off":
	case own.TlsClusterCertPath == "" || own.TlsClusterKeyPath == "" || own.TlsClusterTrustCertPath == "":
		rep.add("tls.cluster.mode", own.TlsClusterMode,
			"needs tls.cluster.certPath, tls.cluster.keyPath and tls.cluster.trustCertPath")
	}
	switch path := own.TlsServerCertPath; {
	case path != "" && own.TlsServerMode == "disabled":
		rep.warn("tls.server.certPath", path, "has no effect with tls.server.mode=disabled")
	case path != "" && own.TlsTestModeEnable:
		rep.warn("tls.server.certPath", path, "has no effect: a self-signed certificate is used until tls.test.mode.enable=false")
	}
}

const testModeChecksNothing = "needs tls.test.mode.enable=false: test mode checks no certificates"

func checkServerTLS(own *OwnConfig, rep *report) {
	const need = "tls.server.need.client.auth"
	required, asked := own.TlsClientAuth == "require", own.TlsClientAuth != "none"
	if own.TlsTestModeEnable {
		if required || asked && own.TlsServerAuthClient {
			rep.add(need, own.TlsClientAuth, testModeChecksNothing)
		}
		return
	}
	checkKeyPair("tls.server", own.TlsServerCertPath, own.TlsServerKeyPath, rep)
	switch {
	case own.TlsServerCertPath == "" && own.TlsServerMode == "enforcing":
		rep.add("tls.server.mode", own.TlsServerMode, "needs tls.server.certPath, or tls.test.mode.enable=true")
	case own.TlsServerCertPath == "":
		rep.warn("tls.test.mode.enable", "false", "without tls.server.certPath, clients cannot use TLS")
	case asked && own.TlsServerAuthClient && own.TlsServerTrustCertPath == "":
		// Java trusts the system's authorities here, so any public certificate would pass.
		rep.add("tls.server.authClient", "true", "needs tls.server.trustCertPath")
	case asked && !own.TlsServerAuthClient:
		rep.warn(need, own.TlsClientAuth, "any certificate is accepted until tls.server.authClient=true")
	case !asked && own.TlsServerAuthClient:
		rep.warn("tls.server.authClient", "true", "has no effect with "+need+"=none")
	case required && own.TlsServerMode != "enforcing":
		rep.warn(need, own.TlsClientAuth, "clients without TLS are accepted until tls.server.mode=enforcing")
	}
}

func checkKeyPair(prefix, cert, key string, rep *report) {
	if cert != "" && key == "" {
		rep.add(prefix+".certPath", cert, "needs "+prefix+".keyPath")
	} else if cert == "" && key != "" {
		rep.add(prefix+".keyPath", key, "needs "+prefix+".certPath")
	}
}

// InheritTLS copies from another server of the process the tls.* settings that s does not set itself.
func (s *Set) InheritTLS(from *Set) {
	own, theirs := s.Own(), from.Own()
	defaults := DefaultOwnConfig()
	for _, f := range schemaOf(own).fields {
		if strings.HasPrefix(f.key, "tls.") && !s.Given(f.key) && f.get(own) == f.get(defaults) && f.get(own) != f.get(theirs) {
			s.Override(f.key, f.get(theirs))
		}
	}
}
