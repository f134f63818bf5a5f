package promises

import (
	"archive/zip"
	"context"
	"io/fs"
	"net"
	"path/filepath"
	"regexp"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/client"
)

// recordedAddrs are the addresses that the controllers of the fixtures have stored for their brokers. A controller names
// them to the replicas until those brokers have registered anew. All brokers of these tests have one name, so a replica
// would follow the master of a parallel test that happened to listen there.
var recordedAddrs = sync.OnceValues(func() (map[string]bool, error) {
	addrs, pattern := map[string]bool{}, regexp.MustCompile(`127\.0\.0\.1:\d{5}`)
	archives, err := filepath.Glob("testdata/*/*.zip")
	for i := 0; i < len(archives) && err == nil; i++ {
		err = eachControllerFile(archives[i], func(data []byte) {
			for _, addr := range pattern.FindAll(data, -1) {
				addrs[string(addr)] = true
			}
		})
	}
	return addrs, err
})

func eachControllerFile(archive string, f func(data []byte)) error {
	r, err := zip.OpenReader(archive)
	if err != nil {
		return err
	}
	defer r.Close()
	names, err := fs.Glob(r, "controller*/*/*")
	for i := 0; i < len(names) && err == nil; i++ {
		var data []byte
		data, err = fs.ReadFile(r, names[i])
		f(data)
	}
	return err
}

// loadRecorded returns the addresses that no server of a test may have or dial.
func loadRecorded(t *testing.T) map[string]bool {
	addrs, err := recordedAddrs()
	require.NoError(t, err)
	return addrs
}

// avoiding returns a dialer for which nobody listens at addrs, even if another process does.
func avoiding(addrs map[string]bool) client.Dialer {
	return client.DialerFunc(func(ctx context.Context, network, addr string) (net.Conn, error) {
		if addrs[addr] {
			return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	})
}
