// Package messaging tests sends, pulls, filters and the sessions of clients, on whole brokers.
package messaging
