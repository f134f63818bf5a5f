// Package rig has what the black-box tests below test/ share: a Cluster of Skylark's or RocketMQ's servers, and the
// places where they find and build things.
//
// Their environment is the same for all: SKYLARK names the binary under test (bin/skylark of the checkout if that is empty;
// built when it is missing), INTEROP_WORK the directory of what is fetched or built once (test/interop/.work). The tests
// have to be in a package two directories below the module, as go test runs them there. With CI set, a test that lacks
// a tool or a right fails where it would skip.
package rig
