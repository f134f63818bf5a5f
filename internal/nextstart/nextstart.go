// Package nextstart lets a server try out a change of its settings, without a public name in package config.
package nextstart

// Settings copies a *config.Set. In the copy, the values that wait for a restart are in force. Package config sets it.
var Settings func(set any) any
