// Package coldload holds the shape of the suite's workload cold-catchup at scale 1. bench/cold sets it by flags.
package coldload

import "time"

var (
	GiB       = 1.0             // of old messages
	Size      = 16 << 10        // of each body
	Consumers = 1               // connections that read them
	Rate      = 1000.0          // sends a second meanwhile
	Alone     = 4 * time.Second // of those sends without a consumer
)
