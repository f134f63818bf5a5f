// Package retention deletes expired log files and watches the disk.
package retention
