//go:build !linux

package main

func countEvents([]int) (stop func() map[event]float64) {
	return func() map[event]float64 { return nil }
}
