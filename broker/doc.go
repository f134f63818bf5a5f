// Package broker is a RocketMQ broker. It builds the parts, connects them, and starts and stops them; it serves no request
// itself.
//
// Imports point one way: from this package to the protocol adapters (internal/remoting), to the services (internal/produce,
// consume, receive, delivery, clients and manage), to the state tables (topic, group, offset and others), to the store.
// internal/cluster changes the broker's role. docs/internals/architecture.md is the guide.
package broker
