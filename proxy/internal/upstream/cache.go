package upstream

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"skylark/codec"
	"skylark/internal/shared/resperr"
)

const (
	// maxLoads bounds the lookups of one cache that are in progress.
	maxLoads = 4096
	// minReloadInterval is the least time between two reloads of a value that can still be used.
	minReloadInterval = 500 * time.Millisecond
)

var errTooManyLoads = resperr.New(codec.RespSystemBusy, "the proxy is looking up too many names")

// missing wraps the error of a load that found that the key does not exist.
type missing struct{ error }

func (m missing) Unwrap() error { return m.error }

type cacheLimits struct{ refreshSeconds, expirySeconds, entries int }

// cache reloads old values in the background, and serves them through failed reloads until they expire. It does not
// remember missing keys, so whatever has just been created can be used at once.
type cache[V any] struct {
	load            func(key string) (V, error)
	refresh, expiry time.Duration
	maxEntries      int

	mu      sync.RWMutex
	entries map[string]cacheEntry[V]
	loads   map[string]*cacheLoad[V]
}

type cacheEntry[V any] struct {
	value                V
	began, loaded, tried time.Time
	stale                bool
}

type cacheLoad[V any] struct {
	began time.Time
	done  chan struct{}
	value V
	err   error
	stale bool // the key was marked after the load began
}

func newCache[V any](l cacheLimits, load func(key string) (V, error)) *cache[V] {
	return &cache[V]{load: load, refresh: time.Duration(l.refreshSeconds) * time.Second,
		expiry: time.Duration(l.expirySeconds) * time.Second, maxEntries: l.entries,
		entries: map[string]cacheEntry[V]{}, loads: map[string]*cacheLoad[V]{}}
}

// get waits only if there is no usable value. It does not keep key.
func (c *cache[V]) get(ctx context.Context, key string) (value V, err error) {
	c.mu.RLock()
	e, ok := c.entries[key]
	c.mu.RUnlock()
	if age := time.Since(e.loaded); ok && age < c.expiry {
		if (e.stale || age >= c.refresh) && time.Since(e.tried) >= minReloadInterval {
			c.start(key)
		}
		return e.value, nil
	}
	return c.reload(ctx, key)
}

// recentWait bounds how long getRecent waits while it has an older value.
const recentWait = time.Second

// getRecent is get for a value whose load began at most maxAge ago, and that is not marked as stale. If the source fails or
// is slow, an older value serves until it expires.
func (c *cache[V]) getRecent(ctx context.Context, key string, maxAge time.Duration) (value V, err error) {
	since := time.Now().Add(-maxAge)
	c.mu.RLock()
	e, ok := c.entries[key]
	running := c.loads[key]
	c.mu.RUnlock()
	switch {
	case !ok || time.Since(e.loaded) >= c.expiry:
		return c.reload(ctx, key)
	case !e.stale && !e.began.Before(since):
		return e.value, nil
	case e.tried != e.loaded || running != nil && time.Since(running.began) >= recentWait: // the source is in trouble
		if time.Since(e.tried) >= minReloadInterval {
			c.start(key)
		}
		return e.value, nil
	}
	limited, cancel := context.WithTimeout(ctx, recentWait)
	defer cancel()
	if running != nil && running.began.Before(since) {
		_, _ = c.await(limited, running) // the next load tells
	}
	if value, err = c.reload(limited, key); err != nil && !errors.As(err, new(missing)) {
		return e.value, nil
	}
	return value, err
}

// getTimely is get, except for a value that is a quarter overdue for its reload, as after a pause in its use. That would be
// too old for a change that allows for the refresh time, so it is reloaded as by getRecent.
func (c *cache[V]) getTimely(ctx context.Context, key string) (V, error) {
	c.mu.RLock()
	began := c.entries[key].began
	c.mu.RUnlock()
	if maxAge := c.refresh + c.refresh/4; time.Since(began) > maxAge {
		return c.getRecent(ctx, key, maxAge)
	}
	return c.get(ctx, key)
}

// isRecent reports whether a value needs no reload yet.
func (c *cache[V]) isRecent(key string) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	e, ok := c.entries[key]
	return ok && !e.stale && time.Since(e.began) < min(c.refresh, c.expiry)
}

// has reports whether get would not wait.
func (c *cache[V]) has(key string) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	e, ok := c.entries[key]
	return ok && time.Since(e.loaded) < c.expiry
}

// last returns the latest value, however old, or the zero value.
func (c *cache[V]) last(key string) V {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.entries[key].value
}

// reload waits for a new value, or for the load that is in progress.
func (c *cache[V]) reload(ctx context.Context, key string) (value V, err error) {
	l := c.start(key)
	if l == nil {
		return value, errTooManyLoads
	}
	return c.await(ctx, l)
}

func (c *cache[V]) await(ctx context.Context, l *cacheLoad[V]) (value V, err error) {
	select {
	case <-l.done:
		return l.value, l.err
	case <-ctx.Done():
		return value, ctx.Err()
	}
}

// start returns the load of a key, or nil if there are too many.
func (c *cache[V]) start(key string) *cacheLoad[V] {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l := c.loads[key]; l != nil || len(c.loads) >= maxLoads {
		return l
	}
	l, kept := &cacheLoad[V]{began: time.Now(), done: make(chan struct{})}, strings.Clone(key)
	c.loads[kept] = l
	go func() {
		l.value, l.err = c.load(kept)
		c.finish(kept, l)
		close(l.done)
	}()
	return l
}

func (c *cache[V]) finish(key string, l *cacheLoad[V]) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	e, had := c.entries[key]
	delete(c.loads, key)
	delete(c.entries, key)
	switch {
	case l.err == nil:
		for other := range c.entries { // evicts at random
			if len(c.entries) < c.maxEntries {
				break
			}
			delete(c.entries, other)
		}
		c.entries[key] = cacheEntry[V]{value: l.value, began: l.began, loaded: now, tried: now, stale: l.stale}
	case had && !errors.As(l.err, new(missing)):
		e.tried = now
		c.entries[key] = e
	}
}

// markStale makes the next get of a key reload it.
func (c *cache[V]) markStale(key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e, ok := c.entries[key]; ok && !e.stale {
		e.stale = true
		c.entries[strings.Clone(key)] = e // an assignment also replaces the key
	}
}

func (c *cache[V]) forget(key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.entries, key)
}

// markAllStale is for a change of the source. It forgets failed reloads, so that getRecent waits for the next one.
func (c *cache[V]) markAllStale() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, e := range c.entries {
		e.stale, e.tried = true, e.loaded
		c.entries[key] = e
	}
	for _, l := range c.loads {
		l.stale = true
	}
}
