package runner

import (
	"fmt"
	"os"
)

const (
	// A round is disturbed if the host took more than maxStolen of the CPU time, and at least minStolenTicks: a tick or two
	// say nothing about a short round.
	maxStolen, minStolenTicks = 0.03, 5
	maxRepeats                = 2
)

// Ticks is the CPU time of all cores since the machine started. Stolen is the part in which the host of a virtual machine
// ran something else.
type Ticks struct{ All, Stolen int64 }

// Now reads the machine's ticks. They are zero where the system does not tell.
func Now() Ticks {
	text, _ := os.ReadFile("/proc/stat")
	var user, nice, system, idle, ioWait, irq, softIRQ, steal int64
	if _, err := fmt.Sscanf(string(text), "cpu %d %d %d %d %d %d %d %d", &user, &nice, &system, &idle, &ioWait, &irq,
		&softIRQ, &steal); err != nil {
		return Ticks{}
	}
	return Ticks{user + nice + system + idle + ioWait + irq + softIRQ + steal, steal}
}

// StolenSince returns the share of the CPU time between two readings that the host took.
func (t Ticks) StolenSince(before Ticks) float64 {
	return float64(t.Stolen-before.Stolen) / float64(max(t.All-before.All, 1))
}

// Disturbance is what the host has done to some rounds.
type Disturbance struct {
	Stolen   float64 // the largest share of the CPU time in a round that counted
	Repeated int     // rounds that did not count
}

// Run calls round, and again, twice at most, while the host disturbs it. The last call is the one to count.
func (d *Disturbance) Run(round func() error) error { return d.run(Now, round) }

// Once is Run for a round that counts however much it is disturbed.
func (d *Disturbance) Once(round func() error) error {
	before := Now()
	err := round()
	d.Stolen = max(d.Stolen, Now().StolenSince(before))
	return err
}

func (d *Disturbance) run(now func() Ticks, round func() error) error {
	for repeats := 0; ; repeats++ {
		before := now()
		if err := round(); err != nil {
			return err
		}
		after := now()
		share := after.StolenSince(before)
		if share <= maxStolen || after.Stolen-before.Stolen < minStolenTicks || repeats == maxRepeats {
			d.Stolen = max(d.Stolen, share)
			return nil
		}
		d.Repeated++
	}
}

// String is a sentence for a report.
func (d Disturbance) String() string {
	return fmt.Sprintf("The host stole at most %.1f %% of a round's CPU time; disturbed rounds repeated: %d.", 100*d.Stolen,
		d.Repeated)
}
