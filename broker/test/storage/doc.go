// Package storage tests recovery, retention and archives, on whole brokers.
package storage
