// Package testutil has the settings and waits that the tests of the store's parts share.
package testutil
