package group

import (
	"flag"
	"time"
)

var (
	seeds     = flag.Uint64("seeds", 36, "how many seeds to run")
	firstSeed = flag.Uint64("seed", 1, "the first seed")
	showTrace = flag.Bool("show", false, "print the trace of a test that passes too (with -v)")
	hangAfter = flag.Duration("hang", 3*time.Minute, "the real time after which one run counts as hanging")
)
