// Package recovery finds and repairs damage. An audit finds it by reading only. At a start, Inspect runs one over the end
// of the log, Inspection.Plan lists the changes and Repairer.Apply makes them; `skylark store verify` is the first two steps
// over the whole log. While the store runs, the Scrubber and reads drive the same audit through the Repairer.
package recovery
