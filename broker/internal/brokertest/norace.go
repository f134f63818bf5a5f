//go:build !race

package brokertest

// RaceEnabled shortens what the race detector makes slow.
const RaceEnabled = false
