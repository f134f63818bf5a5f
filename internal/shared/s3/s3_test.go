package s3

import (
	"crypto/tls"
	"fmt"
	"io"
	"io/fs"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/objstore"
	"skylark/internal/testkit/testcert"
)

// startNotFound starts a server with a private authority. It answers 404, with the object's name as the error's code.
func startNotFound(t *testing.T) objstore.Remote {
	ca := testcert.NewAuthority(t)
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusNotFound)
		if code := path.Base(r.URL.Path); code != "bare" {
			fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
		}
	}))
	s.TLS, s.Config.ErrorLog = &tls.Config{Certificates: []tls.Certificate{ca.Issue(t).Pair}}, log.New(io.Discard, "", 0)
	s.StartTLS()
	t.Cleanup(s.Close)
	return objstore.Remote{Endpoint: fmt.Sprint("localhost:", s.Listener.Addr().(*net.TCPAddr).Port), Region: "r",
		Bucket: "messages", Prefix: "p", AccessKey: "a", SecretKey: "s", TrustCertPath: ca.CertPath, Timeout: time.Minute}
}

func TestMissingObjectIsDeleted(t *testing.T) {
	b, err := Open(startNotFound(t))
	require.NoError(t, err)
	for _, code := range []string{"NoSuchKey", "NotFound", "bare"} {
		require.NoError(t, b.Delete(t.Context(), code))
		require.ErrorIs(t, b.ReadAt(t.Context(), code, make([]byte, 1), 0), fs.ErrNotExist)
	}
	require.Error(t, b.Delete(t.Context(), "NoSuchBucket"))
}

func TestPrivateAuthority(t *testing.T) {
	r := startNotFound(t)
	r.TrustCertPath = testcert.NewAuthority(t).CertPath
	b, err := Open(r)
	require.NoError(t, err)
	require.ErrorContains(t, b.Delete(t.Context(), "bare"), "unknown authority")
	r.TrustCertPath += ".missing"
	_, err = Open(r)
	require.ErrorContains(t, err, "objectStoreTrustCertPath=")
	r.Endpoint = "http://" + r.Endpoint
	_, err = Open(r)
	require.ErrorContains(t, err, "https")
}

// With a region, signing a URL makes no request.
func TestAddressing(t *testing.T) {
	f := func(endpoint, addressing, want string) {
		t.Helper()
		b, err := Open(objstore.Remote{Endpoint: endpoint, Addressing: addressing, Region: "r", Bucket: "messages",
			AccessKey: "a", SecretKey: "s"})
		require.NoError(t, err)
		u, err := b.(*bucket).core.PresignedGetObject(t.Context(), "messages", "x", time.Minute, nil)
		require.NoError(t, err)
		require.Equal(t, want, u.Host+u.Path)
	}
	f("s3.example.com", "auto", "s3.example.com/messages/x")
	f("s3.example.com:9000", "virtual-host", "messages.s3.example.com:9000/x")
	f("cos.ap-beijing.myqcloud.com", "auto", "messages.cos.ap-beijing.myqcloud.com/x")
	f("cos.ap-beijing.myqcloud.com", "path", "cos.ap-beijing.myqcloud.com/messages/x")
	_, err := bucketLookup(&url.URL{Host: "127.0.0.1:9000"}, "virtual-host")
	require.ErrorContains(t, err, "needs a host name")
}
