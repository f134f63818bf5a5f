// Package topic keeps the topics of a broker (Java TopicConfigManager).
//
// Lookups on the send and pull path take no lock and allocate nothing. A *Topic is never modified once it is published.
package topic
