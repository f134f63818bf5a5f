// Package mirror runs the procedures of docs/manual/mirror.md with real processes, under load. The commands come from the
// manual's sh blocks. The target is always a quorum of Skylark; the source is one too, or Java.
//
//	go test -tags interop -v ./test/mirror
//
// SKYLARK names the binary, and INTEROP_WORK the directory of Java's jars.
package mirror
