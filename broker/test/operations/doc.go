// Package operations tests access control, limits, monitoring and administration, on whole brokers.
package operations
