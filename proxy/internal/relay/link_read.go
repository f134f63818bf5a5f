package relay

import (
	"cmp"
	"errors"
	"os"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/proxy/internal/upstream"
	"skylark/reactor"
)

// readBytes is the buffer of a link that no event loop reads.
const readBytes = 8 << 10

// linkReader belongs to whoever reads the link.
type linkReader struct {
	partial *buffer // the start of a frame, or nil
	cmd     codec.Command
	passed  charge // of the responses that are about to be sent
}

// read serves what the broker sends, and returns why that has ended.
func (k *link) read() error {
	if server := k.lane.session.server; k.sock.Bare() {
		own, _ := k.lane.session.conn.(reactor.StreamReader) // both directions then wake one thread
		if err := k.sock.ReadOnLoop(cmp.Or(own, server.loops), k.receive); err != nil || server.draining.Load() {
			return cmp.Or(err, reactor.ErrStopped)
		}
	}
	for buf := make([]byte, readBytes); ; {
		n, err := k.sock.Read(buf, time.Hour)
		if err = cmp.Or(k.receive(buf[:n]), err); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
	}
}

// receive takes the bytes of one read. It does not wait.
func (k *link) receive(b []byte) error {
	partial := k.in.partial
	if partial != nil {
		partial.b = append(partial.b, b...)
		b = partial.b
	}
	used, err := k.deliver(b)
	switch {
	case used == len(b) && partial != nil:
		partial.free()
		k.in.partial = nil
	case used < len(b) && (used > 0 || partial == nil):
		k.in.partial = partial.orNew()
		k.in.partial.b = append(k.in.partial.b[:0], b[used:]...)
	}
	k.in.cmd.Body = nil // these point into b
	clear(k.in.cmd.Fields[:cap(k.in.cmd.Fields)])
	return err
}

// deliver serves the whole frames in b. Consecutive responses that need no change go to the client in one write.
func (k *link) deliver(b []byte) (used int, err error) {
	sent, limit := 0, k.lane.session.server.maxFrameBytes
	defer func() { k.pass(b[sent:used]) }()
	for {
		f, n, _, err := codec.SplitFrame(b[used:], limit)
		if err != nil || n == 0 {
			return used, err
		}
		answer, err := client.PeekAnswer(f, &k.in.cmd)
		if err != nil {
			return used, err
		}
		var c call
		awaited := answer.IsResponse()
		if awaited {
			c, awaited = k.take(answer.Opaque)
		}
		if awaited && c.takesUnchanged(answer, f.Type) {
			c.reply.Answered(answer.Code)
			k.in.passed.add(&c.ticket)
			used += n
			continue
		}
		k.pass(b[sent:used])
		used, sent = used+n, used+n
		switch err := k.in.cmd.Decode(f); {
		case err != nil:
			if awaited {
				k.end(c, nil, err)
			}
			return used, err
		case awaited:
			k.end(c, k.in.cmd.Clone(), nil)
		case !answer.IsResponse():
			k.serveCallback(k.in.cmd.Clone())
		}
	}
}

func (c *call) takesUnchanged(a client.Answer, encoding codec.SerializeType) bool {
	return c.done == nil && a.Code == codec.RespSuccess && a.Opaque == c.reply.Opaque && encoding == c.reply.Type &&
		!c.reply.Oneway
}

// pass sends responses to the client.
func (k *link) pass(frames []byte) {
	if s := k.lane.session; len(frames) > 0 {
		_ = s.conn.Send(frames) // a closed connection needs no response
		s.release(k.in.passed)
		k.in.passed = charge{}
	}
}

// serveCallback passes a broker's request to the client, and its response back.
func (k *link) serveCallback(req *codec.Command) {
	if k.callbacks.Load() >= upstream.MaxCallbacks {
		if !k.congested() {
			k.respond(req, codec.NewResponse(req, codec.RespSystemBusy, "too many requests to this client"))
		}
		return
	}
	k.callbacks.Add(1)
	go func() {
		defer k.callbacks.Add(-1)
		resp := k.lane.callClient(req)
		k.awaitRoom()
		k.respond(req, resp)
	}()
}

func (k *link) respond(req, resp *codec.Command) {
	if resp == nil || req.IsOneway() {
		return
	}
	resp.Opaque, resp.Flag, resp.Type = req.Opaque, codec.FlagResponse, req.Type
	k.mu.Lock()
	k.unsent = k.unsent.orNew()
	k.unsent.b = resp.AppendTo(k.unsent.b)
	k.mu.Unlock()
	k.flush()
}
