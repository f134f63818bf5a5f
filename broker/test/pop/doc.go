// Package pop tests POP and gRPC consumers, order and lite topics, on whole brokers.
package pop
