package servertls

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"

	"skylark/internal/textenc"
	"skylark/internal/vfs"
)

// files reads PEM files and remembers their content, which shows a change however the file was replaced.
type files struct {
	fs      vfs.FS
	content map[string]string // by path; empty if the file could not be read
}

func (f *files) read(key, path string) ([]byte, error) {
	if known, ok := f.content[path]; ok {
		return textenc.PEM(known), nil
	}
	data, err := vfs.ReadFile(f.fs, path)
	f.content[path] = string(data)
	if err != nil {
		return nil, fmt.Errorf("%s=%s: %w", key, path, err)
	}
	data = textenc.PEM(data)
	blocks := 0
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		blocks++
	}
	if blocks == 0 || blocks < bytes.Count(data, []byte("-----BEGIN ")) {
		return nil, fmt.Errorf("%s=%s: not a complete PEM file", key, path)
	}
	return data, nil
}

func (f *files) changed() bool {
	for path, known := range f.content {
		if data, _ := vfs.ReadFile(f.fs, path); string(data) != known { // the reload reports the error
			return true
		}
	}
	return false
}

// keyPair returns the one certificate of id.
func (f *files) keyPair(id identity) ([]tls.Certificate, error) {
	chain, err := f.read(id.prefix+".certPath", id.certPath)
	if err != nil {
		return nil, err
	}
	key, err := f.read(id.prefix+".keyPath", id.keyPath)
	if err != nil {
		return nil, err
	}
	if key, err = decryptKey(key, id.keyPassword); err != nil {
		return nil, fmt.Errorf("%s.keyPath=%s: %w", id.prefix, id.keyPath, err)
	}
	pair, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return nil, fmt.Errorf("%s.certPath=%s with the key %s: %w", id.prefix, id.certPath, id.keyPath, err)
	}
	return []tls.Certificate{pair}, nil
}

// authorities returns the certificates that any of ids trusts.
func (f *files) authorities(ids ...identity) (*x509.CertPool, error) {
	pool := x509.NewCertPool()
	for _, id := range ids {
		if err := f.trust(pool, id.prefix+".trustCertPath", id.trustPath); err != nil {
			return nil, err
		}
	}
	return pool, nil
}

func (f *files) trust(pool *x509.CertPool, key, path string) error {
	data, err := f.read(key, path)
	if err == nil && !pool.AppendCertsFromPEM(data) {
		err = fmt.Errorf("%s=%s: the file has no valid certificate", key, path)
	}
	return err
}

// Authorities reads the PEM file that a setting names. An empty path gives nil, which stands for the system's authorities.
func Authorities(key, path string) (*x509.CertPool, error) {
	if path == "" {
		return nil, nil
	}
	pool := x509.NewCertPool()
	return pool, (&files{fs: vfs.OS, content: map[string]string{}}).trust(pool, key, path)
}
