// Package s3 is an objstore.Bucket on a server that speaks the S3 protocol. Only programs import it, because its client
// library is large.
package s3

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"skylark/internal/clock"
	"skylark/internal/objstore"
	"skylark/internal/shared/servertls"
)

type bucket struct {
	core         *minio.Core
	name, prefix string
	timeout      time.Duration
}

// Open checks the settings and makes no request. Without keys it takes AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and
// AWS_SESSION_TOKEN; it asks no metadata service.
func Open(r objstore.Remote) (objstore.Bucket, error) {
	if !strings.Contains(r.Endpoint, "://") {
		r.Endpoint = "https://" + r.Endpoint
	}
	u, err := url.Parse(r.Endpoint)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.User != nil || u.RequestURI() != "/" {
		return nil, errors.New("objectStoreEndpoint: want http://host[:port] or https://host[:port]")
	}
	if err := s3utils.CheckValidBucketName(r.Bucket); err != nil {
		return nil, fmt.Errorf("objectStoreBucket=%s: %w", r.Bucket, err)
	}
	var token string
	if r.AccessKey == "" && r.SecretKey == "" {
		r.AccessKey, r.SecretKey = os.Getenv("AWS_ACCESS_KEY_ID"), os.Getenv("AWS_SECRET_ACCESS_KEY")
		token = os.Getenv("AWS_SESSION_TOKEN")
	}
	if r.AccessKey == "" || r.SecretKey == "" {
		return nil, errors.New("set objectStoreAccessKey and objectStoreSecretKey, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	transport, err := newTransport(u, r.TrustCertPath)
	if err != nil {
		return nil, err
	}
	lookup, err := bucketLookup(u, r.Addressing)
	if err != nil {
		return nil, err
	}
	core, err := minio.NewCore(u.Host, &minio.Options{Creds: credentials.NewStaticV4(r.AccessKey, r.SecretKey, token),
		Secure: u.Scheme == "https", Region: r.Region, MaxRetries: 2, Transport: transport, BucketLookup: lookup})
	if err != nil {
		return nil, fmt.Errorf("objectStoreEndpoint: %w", err)
	}
	return &bucket{core, r.Bucket, r.Prefix + "/", r.Timeout}, nil
}

func newTransport(endpoint *url.URL, trustCertPath string) (*http.Transport, error) {
	const key = "objectStoreTrustCertPath"
	transport, err := minio.DefaultTransport(endpoint.Scheme == "https")
	switch {
	case err != nil || trustCertPath == "":
	case endpoint.Scheme != "https":
		err = errors.New(key + " needs an objectStoreEndpoint with https")
	default:
		transport.TLSClientConfig.RootCAs, err = servertls.Authorities(key, trustCertPath)
	}
	return transport, err
}

// virtualHostDomains refuse the path style: Tencent COS, Huawei OBS and Volcengine TOS. The library knows Amazon, Google and
// Alibaba.
var virtualHostDomains = []string{".myqcloud.com", ".tencentcos.cn", ".myhuaweicloud.com", ".volces.com", ".ivolces.com"}

func bucketLookup(endpoint *url.URL, addressing string) (minio.BucketLookupType, error) {
	host := strings.ToLower(endpoint.Hostname())
	switch {
	case addressing == "path":
		return minio.BucketLookupPath, nil
	case addressing == "virtual-host" && net.ParseIP(host) != nil:
		return 0, errors.New("objectStoreAddressing=virtual-host needs a host name in objectStoreEndpoint")
	case addressing == "virtual-host",
		slices.ContainsFunc(virtualHostDomains, func(domain string) bool { return strings.HasSuffix(host, domain) }):
		return minio.BucketLookupDNS, nil
	}
	return minio.BucketLookupAuto, nil
}

// isMissing reports whether err is a 404 for the object, and not for its bucket.
func isMissing(err error) bool {
	response := minio.ToErrorResponse(err)
	return response.Code == minio.NoSuchKey || response.StatusCode == http.StatusNotFound && response.Code != minio.NoSuchBucket
}

// Put sends one request, so a kill leaves no parts behind. The server checks the MD5 sum before it stores the object.
func (b *bucket) Put(ctx context.Context, name string, data []byte) error {
	ctx, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()
	sum := md5.New()
	for piece := range slices.Chunk(data, 64<<10) {
		sum.Write(piece)
		runtime.Gosched() // the whole would keep requests off this core for milliseconds
	}
	_, err := b.core.PutObject(ctx, b.name, b.prefix+name, bytes.NewReader(data), int64(len(data)),
		base64.StdEncoding.EncodeToString(sum.Sum(nil)), "", minio.PutObjectOptions{DisableContentSha256: true})
	return err
}

func (b *bucket) ReadAt(ctx context.Context, name string, dst []byte, offset int64) error {
	ctx, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()
	var o minio.GetObjectOptions
	if err := o.SetRange(offset, offset+int64(len(dst))-1); err != nil {
		return err
	}
	body, info, _, err := b.core.GetObject(ctx, b.name, b.prefix+name, o)
	switch code := minio.ToErrorResponse(err).Code; {
	case isMissing(err):
		return fs.ErrNotExist
	case code == minio.InvalidRange:
		return io.EOF
	case err != nil:
		return err
	case info.Size >= 0 && info.Size != int64(len(dst)):
		err = fmt.Errorf("the server sends %d bytes for a range of %d: %w", info.Size, len(dst), io.EOF)
	default:
		_, err = io.ReadFull(body, dst)
	}
	return errors.Join(err, body.Close())
}

// List applies the timeout to each page.
func (b *bucket) List(ctx context.Context, visit func(name string, size int64)) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	expire := func() { cancel(context.DeadlineExceeded) }
	timer := clock.System.AfterFunc(b.timeout, expire)
	defer func() { timer.Stop() }()
	for o := range b.core.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: b.prefix, Recursive: true}) {
		if timer.Stop(); o.Err != nil {
			return fmt.Errorf("list bucket %s: %w", b.name, cmp.Or(context.Cause(ctx), o.Err))
		}
		visit(strings.TrimPrefix(o.Key, b.prefix), o.Size)
		timer = clock.System.AfterFunc(b.timeout, expire)
	}
	return context.Cause(ctx) // the library ends a cancelled listing without an error
}

func (b *bucket) Delete(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()
	if err := b.core.RemoveObject(ctx, b.name, b.prefix+name, minio.RemoveObjectOptions{}); !isMissing(err) {
		return err
	}
	return nil // Amazon answers 204 for a missing object, Google 404
}
