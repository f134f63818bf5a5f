// Package mirror runs the procedures of docs/manual/mirror.md with real processes, under load. The commands come from the
// manual's sh blocks. Their target is a quorum of Skylark; the source is one too, or Java. Other tests cover several broker
// groups, TLS, the Go SDKs, the ways back, and `broker join` and `broker retire` from operations.md.
//
//	go test -tags interop -v ./test/mirror
//
// SKYLARK names the binary, and INTEROP_WORK the directory of Java's jars.
package mirror
