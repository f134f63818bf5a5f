// Package stats counts what goes through the broker under Java's names (BrokerStatsManager, StatsItem, request code
// 315).
//
// A counter is two atomic numbers, a sum and how many times it was added to. Every 10 s the manager notes
// them all: the last minute (7 notes), hour (7, every 10 min) and day (25, hourly). A counter that stands still gets
// no notes. A view ends now, where Java's ends with the last note.
package stats
