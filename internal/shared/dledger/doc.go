// Package dledger converts the store of a Java broker with enableDLegerCommitLog into a plain one.
//
// DLedger puts a header of 48 bytes before each record (big-endian):
//
//	0   int32  1, or -1 if the rest of the file is unused
//	4   int32  size with the header
//	8   int64  index of the entry
//	16  int64  term of its leader
//	24  int64  log offset of the header
//	32  12     unused by RocketMQ
//	44  int32  size of the record
//
// Clients name messages by log offset when they ask for a retry, end a transaction or look up an id. If the records were
// packed together, an old offset could name another message. So a record stays where it is and grows over the header that
// follows it: its properties get 48 more separators, which readers skip. Only a record that nothing can grow up to moves
// back: the first of each file, and one behind a record whose properties are at their limit.
//
// The result depends only on the entries before a record in its file. Members that are imported separately therefore get
// identical logs as far as their sources agree. Terms become master epochs, by which replication cuts the rest.
package dledger
