// Package replication tests replicas and changes of role, on whole brokers.
package replication
