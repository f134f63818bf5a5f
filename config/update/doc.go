// Package update serves the requests that show and change the settings of a running broker (25), name server
// (318 and 319) or controller (1009 and 1010).
//
// Deviations from Java: a key that nobody knows and a value of the wrong kind are INVALID_PARAMETER with the reason, and
// nothing is changed, where Java ignores them with success; paths, credentials and TLS keys cannot be changed; a change that
// cannot be saved is SYSTEM_ERROR.
package update
