// Package ops inspects and changes a running cluster of Skylark or Java brokers over the remoting protocol. The
// console's API, `skylark admin` and the mqadmin commands are built on it.
//
// A query asks all brokers at once and returns what the reachable ones said; the Session names the others in its warnings.
// A change is first computed as a Plan, which can be shown, confirmed and run. catalog.go lists all operations.
package ops
