package storetool

import (
	"fmt"
	"io"
	"time"

	"skylark/internal/cmdline/termjson"
	"skylark/internal/wording"
	"skylark/store"
)

// jsonReport is the output of verify, repair and rebuild.
type jsonReport struct {
	*store.Report
	Intact   bool            `json:"intact"`
	Repaired []store.Finding `json:"repaired,omitempty"`
}

func (c *command) printJSON(v any) error {
	encoder := termjson.NewEncoder(c.stdout)
	encoder.SetIndent("", "  ")
	return encoder.Encode(v)
}

func printReport(w io.Writer, r *store.Report) {
	for _, f := range r.Findings {
		printFinding(w, f)
	}
	stop, verdict := "a crash", "nothing to repair"
	if r.CleanStop {
		stop = "a clean stop"
	}
	if !isIntact(r) {
		verdict = "DAMAGED"
	}
	fmt.Fprintln(w, wording.Countf("%d records from offset %d to %d, %d queues, after %s: %s", r.Records, r.MinPhyOffset,
		r.MaxPhyOffset, r.Queues, stop, verdict))
}

func printFinding(w io.Writer, f store.Finding) {
	fmt.Fprintf(w, "%s: %q", f.Kind, f.File)
	if f.Bytes > 0 {
		fmt.Fprintf(w, ", %d bytes at log offset %d", f.Bytes, f.PhyOffset)
	}
	if f.Topic != "" {
		fmt.Fprintf(w, "\n  messages: %d of topic %q, queue %d, from offset %d", f.Count, f.Topic, f.QueueID, f.QueueOffset)
	}
	fmt.Fprintf(w, "\n  cause:    %s\n", f.Detail)
	if f.Repair != "" {
		fmt.Fprintf(w, "  repair:   %s\n", f.Repair)
	}
	if f.Advice != "" {
		fmt.Fprintf(w, "  advice:   %s\n", f.Advice)
	}
}

// newProgress prints a line when a stage begins, and then one a second.
func newProgress(w io.Writer) func(stage string, done, total int64) {
	var last string
	var printed time.Time
	return func(stage string, done, total int64) {
		if stage == last && time.Since(printed) < time.Second {
			return
		}
		if last, printed = stage, time.Now(); total == 0 {
			fmt.Fprintln(w, stage)
			return
		}
		fmt.Fprintf(w, "%s: %d of %d MiB (%d %%)\n", stage, done>>20, total>>20, 100*done/total)
	}
}
