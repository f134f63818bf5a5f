package bench

import (
	"errors"
	"math"
	"net"
	"sync"

	"skylark/codec"
	"skylark/internal/signature"
)

// signingConn signs the requests written to it. The load is made from templates whose bytes change with every message,
// so only a finished frame can be signed.
type signingConn struct {
	net.Conn
	accessKey string
	key       *signature.Key

	mu  sync.Mutex
	cmd codec.Command
	out []byte
}

// Write takes whole frames.
func (c *signingConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out = c.out[:0]
	for rest := p; len(rest) > 0; {
		frame, n, _, err := codec.SplitFrame(rest, math.MaxInt32)
		if err != nil || n == 0 {
			return 0, errors.Join(errors.New("bench: cannot sign an incomplete frame"), err)
		}
		if err := c.cmd.Decode(frame); err != nil {
			return 0, err
		}
		c.cmd.Set(signature.FieldAccessKey, c.accessKey)
		sum := c.key.Sum(&c.cmd)
		c.cmd.Set(signature.FieldSignature, string(sum[:]))
		c.out, rest = c.cmd.AppendTo(c.out), rest[n:]
	}
	if _, err := c.Conn.Write(c.out); err != nil {
		return 0, err
	}
	return len(p), nil
}
