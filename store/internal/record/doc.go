// Package record reads what the store needs of a CommitLog record, faster than codec.ParseRecord does, and writes the
// tombstones that replace damaged records.
package record
