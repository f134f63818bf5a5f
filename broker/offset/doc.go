// Package offset keeps how far each consumer group has come (Java ConsumerOffsetManager).
//
// The table is group → topic → queue. A commit finds its queue without allocating and sets one atomic number;
// the tables are copy-on-write, so commits of known queues take no lock. What has changed is saved every
// flushConsumerOffsetInterval.
package offset
