// Package persist reads and writes small state files, with their checksums, copies and backups. A caller supplies the
// format and decides which copy counts. File replaces a file as a whole, and InPlace overwrites one that changes often.
//
// Load and Save are for Java's JSON files (ConfigManager). Java copies the old text to .bak and then overwrites the file,
// so a power cut can leave zeros, or new text with an old tail (apache/rocketmq#9328, #10258). Such a file is read from its
// backup; what is damaged is kept aside, never overwritten.
package persist
