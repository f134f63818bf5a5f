// Package proxy checks real proxy and broker processes under gRPC load: it kills one of two proxies and then the master, and
// compares what consumers got with a ledger of the acknowledged messages.
//
//	go test -tags interop -v ./test/proxy
//
// The binary comes from SKYLARK (bin/skylark; built when missing). The test needs neither root nor Java.
package proxy
