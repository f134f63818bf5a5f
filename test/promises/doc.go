// Package promises tests the two compatibility promises against the release, commit 843649d:
//
//   - Its exported Go names, flags, configuration keys and request codes keep working.
//   - What it stored opens whole.
//
// The script check-api compares the Go API; `make promises` runs it and these tests. The release itself wrote everything
// in testdata. The script record renews those files by running this package inside a checkout of the release, so the
// package must keep compiling there.
package promises
