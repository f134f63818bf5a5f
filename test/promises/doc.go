// Package promises tests the two compatibility promises against each release, the commits 843649d,
// e9cae72 and 0baa829:
//
//   - Its exported Go names, commands, flags, configuration keys, request codes and HTTP routes keep working.
//   - What it stored opens whole.
//
// The script check-api compares the Go API; `make promises` runs it and these tests. Each release has a
// directory in testdata and wrote everything in it. The script record renews those files by running this
// package inside a checkout of the release, so the package must keep compiling there. Files that test what
// a release lacks are left out there by a tag such as release_843649d.
package promises
