package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"skylark/broker/internal/refusal"
	"skylark/client"
	"skylark/codec"
	"skylark/internal/protocol"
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
	errLacksRange  = errors.New("broker: this replica lacks the range")
	errNotCompared = errors.New("broker: the slave has not compared its log with the master's")
)

// ReadLogHeader is the header of SKYLARK_READ_COMMIT_LOG. The body of the response is the bytes.
type ReadLogHeader struct {
	Group     string          `ext:"group,required"`
	PhyOffset store.PhyOffset `ext:"phyOffset,required"`
	Size      int32           `ext:"size,required"`
	Epochs    string          `ext:"epochs"` // of the range, in the asker's log
}

// FetchLog is the store's repair source. A slave asks its master, and a master its slaves. In a quorum it then asks every
// member at its address, which needs no master, and answers store.ErrNoCopy if they all lack the range. Neither
// way can replace the other: the addresses come from the controllers, and the links work without those.
func (node *Node) FetchLog(ctx context.Context, from store.PhyOffset, n int, accept func([]byte) bool) error {
	if !node.ExpectsReplica() {
		return store.ErrNoReplica
	}
	epochs, err := node.epochsOf(from, n)
	if err != nil {
		return err
	}
	failures := []error{errNoCopy}
	ask := func(call replicaCall) (accepted, answered bool) {
		req := codec.NewRequest(codec.ReqReadCommitLog)
		codec.EncodeHeader(req, &ReadLogHeader{Group: node.GroupName(), PhyOffset: from, Size: int32(n), Epochs: epochs})
		resp, err := call(ctx, req)
		if err == nil {
			err, answered = client.Check(req, resp), isAnswer(resp)
		}
		failures = append(failures, err)
		return err == nil && len(resp.Body) == n && accept(resp.Body), answered
	}
	for _, call := range node.replicaCalls() {
		if accepted, _ := ask(call); accepted {
			return nil
		}
	}
	if node.haLive().Majority <= 1 {
		return errors.Join(failures...)
	}
	members, err := replicaGroup{node}.Members(ctx)
	allAnswered := err == nil
	for _, addr := range members {
		accepted, answered := ask(node.callAt(addr))
		if accepted {
			return nil
		}
		allAnswered = allAnswered && answered
	}
	if allAnswered {
		return store.ErrNoCopy
	}
	return errors.Join(append(failures, err)...)
}

// isAnswer reports whether a replica has sent a range or is sure to lack it.
func isAnswer(resp *codec.Command) bool {
	return resp.Code == codec.RespSuccess || protocol.CauseOf(resp) == protocol.LacksRange
}

// ExpectsReplica reports whether another broker should have a copy of the log.
func (node *Node) ExpectsReplica() bool {
	return node.o.Self.IsSlave() || node.followers.seen.Load() || node.awaitedCopies() != ""
}

type replicaCall func(context.Context, *codec.Command) (*codec.Command, error)

// replicaCalls returns one call for each replica that can be asked now, in a stable order.
func (node *Node) replicaCalls() (calls []replicaCall) {
	if addr := node.master(); addr != "" {
		return []replicaCall{node.callAt(addr)}
	}
	for _, f := range node.followers.list() {
		calls = append(calls, func(ctx context.Context, req *codec.Command) (*codec.Command, error) {
			return node.o.Net.Server.Call(ctx, f.conn, req, logReadTimeout)
		})
	}
	return calls
}

func (node *Node) callAt(addr string) replicaCall {
	return func(ctx context.Context, req *codec.Command) (*codec.Command, error) {
		ctx, cancel := context.WithTimeout(ctx, logReadTimeout)
		defer cancel()
		return node.o.Registrar.GroupClient().Call(ctx, addr, req)
	}
}

// epochsOf names the epochs of a range. Two replicas hold the same bytes there if they name the same epochs. A range without
// epochs is the same only while the slave follows its master, which the slave's side checks.
func (node *Node) epochsOf(from store.PhyOffset, n int) (string, error) {
	s := node.controlled
	if s == nil {
		if c := node.client; c != nil && !c.Agreed() {
			return "", errNotCompared
		}
		return "", nil
	}
	entries := s.ha.EpochEntries()
	if (len(entries) == 0 || from < entries[0].StartOffset) && node.o.Self.IsSlave() && !node.Linked() {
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

// ReadLog returns a range of the log for another replica. It refuses with QUERY_NOT_FOUND only if this replica is sure to
// lack the range. It may wait for the disk.
func (node *Node) ReadLog(h *ReadLogHeader) (data []byte, err error) {
	switch {
	case h.PhyOffset < 0 || h.Size < 1 || h.Size > maxLogReadBytes:
		return nil, refusal.Newf(codec.RespInvalidParameter, "phyOffset %d is negative, or size %d is not in [1, %d]",
			h.PhyOffset, h.Size, maxLogReadBytes)
	case h.Group != node.GroupName():
		return nil, refusal.Newf(codec.RespNoPermission, "this broker is no replica of %q", h.Group)
	}
	if err = node.checkEpochs(h); err == nil {
		data, err = node.copyLog(h.PhyOffset, int(h.Size))
	}
	if err == nil {
		err = node.checkEpochs(h) // the log may have been cut during the copy
	}
	switch {
	case errors.Is(err, errLacksRange):
		return nil, &refusal.Error{Code: codec.RespQueryNotFound, Remark: err.Error(), Cause: protocol.LacksRange}
	case err != nil:
		return nil, refusal.New(codec.RespServiceNotAvailable, err.Error())
	}
	return data, nil
}

func (node *Node) checkEpochs(h *ReadLogHeader) error {
	own, err := node.epochsOf(h.PhyOffset, int(h.Size))
	if err == nil && own != h.Epochs {
		return fmt.Errorf("%w: it has the epochs %q here, not %q", errLacksRange, own, h.Epochs)
	}
	return err
}

func (node *Node) copyLog(from store.PhyOffset, n int) ([]byte, error) {
	var segments zerocopy.Segments
	defer segments.Release()
	for segments.Size() < n {
		at := from + store.PhyOffset(segments.Size())
		seg, ok := node.o.Store.ReadLog(at, n-segments.Size())
		if !ok {
			return nil, fmt.Errorf("%w: the log has nothing at %d", errLacksRange, at)
		}
		segments.Add(seg)
	}
	return segments.TryAppendTo(make([]byte, 0, n))
}
