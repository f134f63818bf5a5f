package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"skylark/store/internal/base"
)

const (
	// cacheBytes bounds the downloaded parts in memory, including those on their way.
	cacheBytes = 128 << 20
	// minPartBytes is what a part counts at least, which bounds their number.
	minPartBytes = 64 << 10
	cacheIdle    = 30 * time.Second
	// readWait is how long a read waits for a download, which goes on without it. Once a read has given up, others wait for
	// shortReadWait until a download succeeds, so an outage does not tie up the workers that serve local reads.
	readWait      = 3 * time.Second
	shortReadWait = 20 * time.Millisecond
	// indexPart stands in place of a block's number.
	indexPart = -1
)

var errSlow = errors.New("store: the archive does not answer in time")

type partKey struct {
	*segment
	block int
}

// part is the index or a block of a segment.
type part struct {
	ready   chan struct{} // closed when the next three are set
	index   []blockRef
	records []Record
	err     error

	whole bool // an index that comes with all records of its segment
	// mayLack means that it was requested while reads could skip lost records.
	mayLack bool
	size    int64
	used    time.Time   // guarded by cache.mu
	spent   atomic.Bool // it was read to its end
}

func (p *part) loaded() bool {
	select {
	case <-p.ready:
		return true
	default:
		return false
	}
}

type cache struct {
	slow  atomic.Bool
	mu    sync.Mutex
	parts map[partKey]*part
	size  int64
}

func (c *cache) drop(key partKey) {
	c.size -= c.parts[key].size
	delete(c.parts, key)
}

func (c *cache) dropIdle(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, p := range c.parts {
		if p.loaded() && now.Sub(p.used) > cacheIdle {
			c.drop(key)
		}
	}
}

// makeRoom drops the least recently used parts until size more bytes fit below limit.
func (c *cache) makeRoom(size, limit int64, onlySpent bool) bool {
	for c.size > 0 && c.size+size > limit {
		var oldest *part
		var victim partKey
		for key, p := range c.parts {
			if (!onlySpent || p.spent.Load()) && (oldest == nil || p.used.Before(oldest.used)) && p.loaded() {
				oldest, victim = p, key
			}
		}
		if oldest == nil {
			return false
		}
		c.drop(victim)
	}
	return true
}

// urgency is how much a reader wants a part.
type urgency int

const (
	ahead  urgency = iota // it will want it later
	noWait                // it wants it now, but is an event loop
	mayWait
)

// request returns a part, whose download it starts if need be; nil if there is no room.
func (a *Archive) request(key partKey, ref blockRef, u urgency) *part {
	c := &a.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.parts[key]
	if p != nil && p.mayLack && p.loaded() && a.stopsAtLoss() {
		c.drop(key)
		p = nil
	}
	if p == nil {
		size := max(ref.data.Len(), minPartBytes)
		// A request costs the server as much as several blocks, so a consumer gets whole segments while there is room.
		whole := key.block == indexPart && (key.size() <= blockBytes ||
			u == ahead && key.size() <= cacheBytes/8 && c.makeRoom(key.size(), cacheBytes/2, true))
		if whole {
			size = max(size, key.size())
		}
		if a.ctx.Err() != nil || !c.makeRoom(size, cacheBytes/2, true) && (u == ahead || !c.makeRoom(size, cacheBytes, false)) {
			return nil
		}
		p = &part{ready: make(chan struct{}), size: size, whole: whole, mayLack: !a.stopsAtLoss()}
		c.parts[key], c.size = p, c.size+size
		a.running.Add(1)
		go a.download(key, ref, p)
	}
	p.used = a.local.Clock.Now()
	return p
}

func (a *Archive) download(key partKey, ref blockRef, p *part) {
	defer a.running.Done()
	defer close(p.ready)
	switch {
	case p.whole:
		p.index, p.records, p.err = a.readWhole(key.segment)
	case key.block == indexPart:
		p.index, _, p.err = a.readIndex(key.segment)
		p.spent.Store(true)
	default:
		p.records, p.err = a.readBlock(key.segment, ref)
	}
	if p.err == nil {
		if a.cache.slow.Store(false); key.missing || a.compacts() && a.broken(key.segment) {
			a.awaitsRestore.Store(true)
		}
		return
	}
	if errors.Is(p.err, fs.ErrNotExist) {
		if key.missing && !errors.Is(p.err, errReplaced) {
			a.damaged.Add(1)
			p.err = lossError(key.segment, "missing")
		} else {
			a.outdated.Store(true)
		}
	}
	a.cache.mu.Lock()
	defer a.cache.mu.Unlock()
	a.cache.drop(key)
}

// await returns the result of a requested part.
func (a *Archive) await(p *part, u urgency) error {
	switch {
	case p != nil && p.loaded():
		return p.err
	case u != mayWait:
		return base.ErrWouldWait
	case p == nil:
		return errSlow
	}
	wait := readWait
	if a.cache.slow.Load() {
		wait = shortReadWait
	}
	ctx, cancel := a.within(wait)
	defer cancel()
	select {
	case <-p.ready:
		return p.err
	case <-ctx.Done():
		a.cache.slow.Store(true)
		return errSlow
	}
}

// readRange reads a part of a segment. What a truncated object lacks reads as zeros.
func (a *Archive) readRange(ctx context.Context, s *segment, from, n int64) ([]byte, error) {
	b := make([]byte, n)
	if n = min(n, s.stored-from); n > 0 {
		if err := a.o.Bucket.ReadAt(ctx, s.name(), b[:n], from); err != nil {
			state := "unreadable"
			switch {
			case errors.Is(err, io.EOF): // it has shrunk
				a.outdated.Store(true)
				state = "damaged"
			case a.badSector(err):
				a.noteUnreadable(s)
			case errors.Is(err, fs.ErrNotExist) && a.catalog.find(s) == nil:
				err = fmt.Errorf("%w: %w", errReplaced, err)
			case errors.Is(err, fs.ErrNotExist):
				state = "missing"
			}
			return nil, bucketError{fmt.Errorf("store: the archived segment %s is %s: %w", s.name(), state, err)}
		}
	}
	return b, ctx.Err()
}

// readIndex takes all records for one block if the index is damaged.
func (a *Archive) readIndex(s *segment) (index []blockRef, intact bool, err error) {
	b, err := a.readRange(a.ctx, s, s.dataBytes+s.keyBytes, s.blocks*indexEntryBytes)
	if err != nil {
		return nil, false, err
	}
	if index, intact = s.parseIndex(b); !intact {
		index = []blockRef{{next: s.next, maxTime: s.maxTime, data: base.Range{To: s.dataBytes}}}
	}
	return index, intact, nil
}

// readWhole takes one request, unless something is damaged.
func (a *Archive) readWhole(s *segment) (index []blockRef, list []Record, err error) {
	b, err := a.readRange(a.ctx, s, 0, s.size())
	if err != nil {
		return nil, nil, err
	}
	index, intact := s.parseIndex(b[s.dataBytes+s.keyBytes:])
	if intact && !slices.ContainsFunc(index, func(r blockRef) bool { return checksum(b[r.data.From:r.data.To]) != r.dataSum }) {
		return index, slices.AppendSeq(make([]Record, 0, s.count), records(b[:s.dataBytes], s.QueueKey, false)), nil
	}
	err = a.each(span{base.Range{From: s.first, To: s.next}, s}, func(r Record) { list = append(list, r) })
	return nil, list, err
}

// readBlock returns the intact records of a block. It believes in damage only if two reads give the same bytes.
func (a *Archive) readBlock(s *segment, ref blockRef) ([]Record, error) {
	var sums [2]uint32
	var b []byte
	for i := range sums {
		var err error
		if b, err = a.readRange(a.ctx, s, ref.data.From, ref.data.Len()); err != nil {
			return nil, err
		}
		if sums[i] = checksum(b); sums[i] == ref.dataSum {
			return slices.AppendSeq(make([]Record, 0, s.count/max(s.blocks, 1)+1), records(b, s.QueueKey, false)), nil
		}
	}
	if sums[0] != sums[1] {
		return nil, fmt.Errorf("store: two reads of %s differ", s.name())
	}
	if a.compacts() {
		a.awaitsRestore.Store(true)
	}
	if a.awaitsRepair(s) {
		return nil, repairError{s}
	}
	found := slices.Collect(records(b, s.QueueKey, true))
	var kept []Record
	next := s.first
	for i, r := range found {
		jumps := i+1 < len(found) && found[i+1].Offset > next && found[i+1].Offset < r.Next
		if r.Offset >= next && r.Offset < ref.next && !jumps {
			kept, next = append(kept, r), r.Next
		}
	}
	if a.damaged.Add(1); a.stopsAtLoss() && int64(len(kept)) < s.count { // with a damaged index, the block is the segment
		if logged, _ := a.damagedSegments.Swap(*s, true); logged != true {
			a.local.Log.Error("segment is damaged, and consumers wait", "archive", a.Kind(), "segment", s.name())
		}
		if s.stored != s.size() {
			a.awaitsRestore.Store(true)
		}
		return nil, lossError(s, "damaged")
	}
	a.local.Log.Error("segment is damaged, only its intact records are read", "archive", a.Kind(), "segment", s.name(),
		"position", ref.data.From, "intact", len(kept))
	return kept, nil
}
