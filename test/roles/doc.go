// Package roles tests the role changes of whole brokers under a controller, in one process.
package roles
