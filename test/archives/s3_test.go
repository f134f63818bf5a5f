//go:build interop

package archives

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log"
	"math"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/objstore"
	"skylark/internal/shared/s3"
)

// The faults of a link.
const (
	healthy    = iota
	silent     // no request is answered
	stalling   // an upload stops in the middle
	corrupting // an upload has a wrong byte
)

// link is a proxy in front of the server.
type link struct {
	addr                    string
	fault, hits, laterPages atomic.Int32
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }

func startLink(t *testing.T, to server) *link {
	l, proxy := &link{}, httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: to.addr})
	proxy.ErrorLog = log.New(io.Discard, "", 0)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		data, _ := io.ReadAll(r.Body) // the server refuses a short one
		hang := readerFunc(func([]byte) (int, error) {
			l.hits.Add(1)
			<-r.Context().Done()
			return 0, io.ErrUnexpectedEOF
		})
		r.Body = io.NopCloser(bytes.NewReader(data))
		switch fault := l.fault.Load(); {
		case fault == silent:
			_, _ = hang(nil)
		case fault == stalling && len(data) > 0:
			r.Body = io.NopCloser(io.MultiReader(bytes.NewReader(data[:len(data)/2]), hang))
		case fault == corrupting && len(data) > 0:
			data[len(data)/2]++
		case r.URL.Query().Get("continuation-token") != "":
			l.laterPages.Add(1)
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(s.Close)
	l.addr = s.Listener.Addr().String()
	return l
}

func TestBucket(t *testing.T) {
	l, ctx := startLink(t, startServer(t)), t.Context()
	remote := objstore.Remote{Endpoint: "http://" + l.addr, Bucket: bucketName, Prefix: "p", AccessKey: user,
		SecretKey: password, Timeout: waitLimit}
	b, err := s3.Open(remote)
	require.NoError(t, err)
	const name = "%RETRY%g+a|b/0/x"
	require.NoError(t, b.Put(ctx, name, []byte("hello")))
	l.fault.Store(corrupting)
	require.Error(t, b.Put(ctx, "bad", []byte("hello")))
	sizes, part := map[string]int64{}, make([]byte, 3)
	require.NoError(t, b.List(ctx, func(name string, size int64) { sizes[name] = size }))
	require.Equal(t, map[string]int64{name: 5}, sizes)
	require.NoError(t, b.ReadAt(ctx, name, part, 1))
	require.Equal(t, "ell", string(part))
	require.ErrorIs(t, b.ReadAt(ctx, name, part, 4), io.EOF)
	require.ErrorIs(t, b.ReadAt(ctx, name, part, 9), io.EOF)
	require.NoError(t, errors.Join(b.Delete(ctx, name), b.Delete(ctx, name)))
	require.ErrorIs(t, b.ReadAt(ctx, name, part, 0), os.ErrNotExist)

	l.fault.Store(silent)
	remote.Timeout = tick
	b, err = s3.Open(remote)
	require.NoError(t, err)
	for _, err := range []error{b.Put(ctx, name, part), b.ReadAt(ctx, name, part, 0), b.List(ctx, nil), b.Delete(ctx, name)} {
		require.ErrorIs(t, err, context.DeadlineExceeded)
	}
}

func TestTierOnS3(t *testing.T) {
	l := startLink(t, startServer(t))
	n := newNode(t, tierAt(l.addr), map[string]string{"tieredStoreGroupCommit": "false", "tieredStoreGroupCommitSize": "1",
		"objectStoreTimeoutMillis": "3000"})
	n.start()
	n.createTopic("T", nil)
	n.fill("T", 0, 1100, math.MaxInt) // an object for each
	n.expire()

	l.fault.Store(stalling)
	n.fill("T", 1100, 1150, math.MaxInt)
	await(t, func() bool { return l.hits.Load() > 0 })
	require.NoError(t, n.process.Kill())

	l.fault.Store(silent)
	n.start()
	logStart := n.number("commitLogMinOffset")
	n.fill("T", 1150, 1200, math.MaxInt)
	n.roll()
	n.askToExpire()
	await(t, func() bool { return strings.Contains(n.process.Tail(), "is kept") })
	await(t, func() bool { return strings.HasPrefix(n.info("tieredState"), "failing") })
	_, err := n.pull("T", 0, 0)
	require.ErrorContains(t, err, "deadline exceeded")
	require.Equal(t, logStart, n.number("commitLogMinOffset"))

	l.fault.Store(healthy)
	n.expire()
	require.NotZero(t, l.laterPages.Load())
	require.Equal(t, sequence(0, 1200), n.offsets("T"))
	n.requireFound("T", "k1120", 1120)
}
