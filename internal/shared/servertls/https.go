package servertls

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"time"

	"skylark/internal/vfs"
)

// HTTPS returns the configuration of an HTTP port, or nil if both paths are empty. It follows changes of the files.
func HTTPS(certPath, keyPath, keyPassword string, log *slog.Logger) (*tls.Config, error) {
	if certPath == "" && keyPath == "" {
		return nil, nil
	}
	if certPath == "" || keyPath == "" {
		return nil, errors.New("HTTPS needs both tls.http.certPath and tls.http.keyPath")
	}
	t := &TLS{settings: settings{listens: true, server: identity{"tls.http", certPath, keyPath, keyPassword, ""}},
		fs: vfs.OS, log: log, checked: time.Now()}
	if err := t.load(); err != nil {
		return nil, err
	}
	cfg := baseConfig()
	cfg.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return t.current().server, nil }
	return cfg, nil
}
