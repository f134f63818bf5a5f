// Package rapidseed makes property tests repeatable. Tests that use rapid import it for its side effect: the seed is 1
// unless -rapid.seed or RAPID_SEED gives another. A seed of 0 picks a random one.
package rapidseed

import (
	"cmp"
	"flag"
	"os"

	_ "pgregory.net/rapid" // defines the flag
)

func init() {
	if err := flag.Set("rapid.seed", cmp.Or(os.Getenv("RAPID_SEED"), "1")); err != nil {
		panic(err)
	}
}
