package client

import (
	"log/slog"

	"skylark/codec"
)

// Credentials identify a user of ACL 1.0 or 2.0. The zero value signs nothing.
type Credentials struct {
	AccessKey string // the user's name
	SecretKey string // the user's password
}

// String returns the access key, so that printing credentials does not reveal the secret.
func (c Credentials) String() string { return c.AccessKey }

// LogValue returns the access key.
func (c Credentials) LogValue() slog.Value { return slog.StringValue(c.AccessKey) }

// signed returns req, or a signed copy if the connection has credentials.
func (c *Conn) signed(req *codec.Command) *codec.Command {
	if c.key == nil {
		return req
	}
	return c.key.Sign(req, c.o.Credentials.AccessKey)
}
