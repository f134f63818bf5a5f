package broker

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/store"
	"skylark/zerocopy"
)

const (
	// maxLogReadBytes bounds one SKYLARK_READ_COMMIT_LOG request.
	maxLogReadBytes = 1 << 20
	// logReadTimeout bounds the answer of one replica, so that a silent one leaves time for the next.
	logReadTimeout = 2 * time.Second
)

var (
	errNoCopy      = errors.New("broker: no replica has offered an intact copy")
	errNotCompared = errors.New("broker: the slave has not compared its log with the master's")
)

// readCommitLogHeader is the header of SKYLARK_READ_COMMIT_LOG. The body of the response is the bytes.
type readCommitLogHeader struct {
	Group     string          `ext:"group,required"`
	PhyOffset store.PhyOffset `ext:"phyOffset,required"`
	Size      int32           `ext:"size,required"`
	Epochs    string          `ext:"epochs"` // of the range, in the asker's log
}

// fetchLog is the store's repair source. A slave asks its master, and a master its slaves.
func (b *Broker) fetchLog(ctx context.Context, from store.PhyOffset, n int, accept func([]byte) bool) error {
	if !b.expectsReplica() {
		return store.ErrNoReplica
	}
	epochs, err := b.epochsOf(from, n)
	if err != nil {
		return err
	}
	failures := []error{errNoCopy}
	for _, call := range b.replicaCalls() {
		req := codec.NewRequest(codec.ReqReadCommitLog)
		codec.EncodeHeader(req, &readCommitLogHeader{Group: b.groupName(), PhyOffset: from, Size: int32(n), Epochs: epochs})
		resp, err := call(ctx, req)
		if err == nil {
			err = client.Check(req, resp)
		}
		if err == nil && len(resp.Body) == n && accept(resp.Body) {
			return nil
		}
		failures = append(failures, err)
	}
	return errors.Join(failures...)
}

func (b *Broker) expectsReplica() bool {
	return b.isSlave() || b.replica.followers.seen.Load() || b.awaitedCopies() != ""
}

type replicaCall func(context.Context, *codec.Command) (*codec.Command, error)

// replicaCalls returns one call for each replica that can be asked now, in a stable order.
func (b *Broker) replicaCalls() (calls []replicaCall) {
	if addr := b.master(); addr != "" {
		return []replicaCall{func(ctx context.Context, req *codec.Command) (*codec.Command, error) {
			return b.registrar.client.Call(ctx, addr, req)
		}}
	}
	for _, f := range b.replica.followers.list() {
		calls = append(calls, func(ctx context.Context, req *codec.Command) (*codec.Command, error) {
			return b.server.Call(ctx, f.conn, req, logReadTimeout)
		})
	}
	return calls
}

// epochsOf names the epochs of a range. Two replicas hold the same bytes there if they name the same epochs. A range without
// epochs is the same only while the slave follows its master, which the slave's side checks.
func (b *Broker) epochsOf(from store.PhyOffset, n int) (string, error) {
	s := b.replica.switching
	if s == nil {
		if c := b.replica.client; c != nil && !c.Agreed() {
			return "", errNotCompared
		}
		return "", nil
	}
	entries := s.ha.EpochEntries()
	if (len(entries) == 0 || from < entries[0].StartOffset) && b.isSlave() && !b.linked() {
		return "", errNotCompared
	}
	var names []string
	for _, e := range entries {
		if max(e.StartOffset, from) < min(e.EndOffset, from+store.PhyOffset(n)) {
			names = append(names, fmt.Sprintf("%d-%d", e.Epoch, e.StartOffset))
		}
	}
	return strings.Join(names, ","), nil
}

// readCommitLog answers SKYLARK_READ_COMMIT_LOG. It may wait for the disk.
func (b *Broker) readCommitLog(req *codec.Command) *codec.Command {
	var h readCommitLogHeader
	err := codec.DecodeHeader(req, &h)
	switch {
	case err != nil:
		return codec.NewResponse(req, codec.RespInvalidParameter, err.Error())
	case h.PhyOffset < 0 || h.Size < 1 || h.Size > maxLogReadBytes:
		return codec.NewResponse(req, codec.RespInvalidParameter,
			fmt.Sprintf("phyOffset %d is negative, or size %d is not in [1, %d]", h.PhyOffset, h.Size, maxLogReadBytes))
	case h.Group != b.groupName():
		return codec.NewResponse(req, codec.RespNoPermission, fmt.Sprintf("this broker is no replica of %q", h.Group))
	}
	resp := codec.NewResponse(req, codec.RespSuccess, "")
	if err = b.checkEpochs(&h); err == nil {
		resp.Body, err = b.copyLog(h.PhyOffset, int(h.Size))
	}
	if err == nil {
		err = b.checkEpochs(&h) // the log may have been cut during the copy
	}
	if err != nil {
		return codec.NewResponse(req, codec.RespQueryNotFound, err.Error())
	}
	return resp
}

func (b *Broker) checkEpochs(h *readCommitLogHeader) error {
	own, err := b.epochsOf(h.PhyOffset, int(h.Size))
	if err == nil && own != h.Epochs {
		return fmt.Errorf("broker: the range has the epochs %q here, not %q", own, h.Epochs)
	}
	return err
}

func (b *Broker) copyLog(from store.PhyOffset, n int) ([]byte, error) {
	var segments zerocopy.Segments
	defer segments.Release()
	for segments.Size() < n {
		at := from + store.PhyOffset(segments.Size())
		seg, ok := b.store.ReadLog(at, n-segments.Size())
		if !ok {
			return nil, fmt.Errorf("broker: the log has nothing at %d", at)
		}
		segments.Add(seg)
	}
	return segments.TryAppendTo(make([]byte, 0, n))
}
