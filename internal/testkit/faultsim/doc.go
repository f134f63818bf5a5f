// Package faultsim runs a whole broker, with its real store and its delay, timer, transaction and POP services, on a
// faulty file system and clock, and checks every acknowledged message against a ledger. It consists of tests only.
// Package group does the same for three brokers that replicate.
//
//	make faultsim             5,000 seeds; `make test` runs six, and `make test SHORT=` a few dozen
//	make faultsim SEED=17     one seed, with its steps and the broker's log
//	make faultsim-mutations   takes fixes out, one at a time, and expects a seed to fail for each
//
// A seed fixes the settings, the requests and the faults. Time is virtual (testing/synctest) and the broker comes to rest
// between two steps. Within a step its goroutines run in any order, so a failure may need a few runs to show again.
//
// The faults are: kill -9; power loss, at rest or at one of the next syncs; a failed sync, after which pages count as clean
// as on Linux; a flipped bit or a zeroed page in any binary file or offset table; a full disk; clock steps; expiry of log
// files; deletion and re-creation of a topic; purges; downtime beyond a short reserve.time.
//
// The ledger demands that
//   - every acknowledged message reaches a pull group, and a POP group until that acknowledges it;
//   - a message that was sent back comes again;
//   - a queue offset keeps its message until that expires: with tiered storage or a long reserve.time never, in a compacted
//     topic only once its key has a later one;
//   - a purged message does not come again, not even as a retry, and its offset is not given again;
//   - a message is served until its reserve.time is over, and after that not even as a retry;
//   - nothing arrives early, rolled back, unparsable, in another topic, or in a later topic of the same name;
//   - nothing is acknowledged after a sync of the log has failed, and the broker always starts again.
//
// It excuses only messages whose own records were damaged and, with ASYNC_FLUSH, those of the last moments before a power
// loss. A damaged POP check point excuses the retries that are open.
package faultsim
