package ops

import (
	"crypto/tls"
	"errors"
	"io"
	"slices"
	"strings"
	"syscall"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/nearest"
	"skylark/internal/shared/insight"
)

// Kind classifies an error for exit codes and HTTP statuses.
type Kind int

// The kinds of error.
const (
	Failed Kind = iota
	Invalid
	NotFound
	Denied
)

type kindError struct {
	error
	kind Kind
}

func (e kindError) Wording() error { return e.error }

// Invalidf returns an error about the caller's input.
func Invalidf(format string, args ...any) error {
	return kindError{errorf(format, args...), Invalid}
}

func notFoundf(format string, args ...any) error {
	return kindError{errorf(format, args...), NotFound}
}

func unknownName(what, name string, known []string) error {
	if slices.Contains(known, name) {
		return notFoundf("%s %q does not exist on the selected brokers", what, name)
	}
	return notFoundf("%s %q does not exist%s", what, name, nearest.HintText(name, known))
}

// KindOf returns the kind of an error of this package.
func KindOf(err error) Kind {
	if own, ok := errors.AsType[kindError](err); ok {
		return own.kind
	}
	resp, ok := errors.AsType[*client.ResponseError](err)
	if !ok {
		return Failed
	}
	switch resp.Code {
	case codec.RespTopicNotExist, codec.RespSubscriptionGroupNotExist, codec.RespQueryNotFound:
		return NotFound
	case codec.RespInvalidParameter, codec.RespMessageIllegal:
		return Invalid
	}
	if client.IsDenial(err) {
		return Denied
	}
	return Failed
}

// ExplainLink adds the likely cause to the error of a connection, since a server that hangs up gives none.
func ExplainLink(err error) error {
	_, unverified := errors.AsType[*tls.CertificateVerificationError](err)
	hungUp := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
	switch {
	case err == nil:
	case unverified:
		return errorf("%w; give the server's authority with --tls-ca, and its name with --tls-server-name", err)
	case strings.Contains(err.Error(), "remote error: tls:"):
		return errorf("%w; the server may want a certificate that it trusts (--tls-cert and --tls-key)", err)
	case hungUp && errors.Is(err, client.ErrClosed):
		return errorf("%w; a server with tls.server.mode=enforcing hangs up on a client without --tls or --tls-ca", err)
	case hungUp: // in the handshake
		return errorf("%w; a server with tls.server.mode=disabled hangs up on a client with --tls", err)
	}
	return err
}

// ExplainPort names the cause if err is the refusal of a request that every name server answers.
func ExplainPort(nameServers []string, err error) error {
	resp, ok := errors.AsType[*client.ResponseError](err)
	if !ok || resp.Request != codec.ReqGetBrokerClusterInfo || !insight.IsUnsupported(err) && KindOf(err) != Denied {
		return err
	}
	return Invalidf("%s is no name server; -n takes a name server's port, usually 9876, and -b a broker's (%w)",
		strings.Join(nameServers, ";"), err)
}

func isResponse(err error) bool {
	var resp *client.ResponseError
	return errors.As(err, &resp)
}
