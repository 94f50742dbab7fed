// Package endfile keeps the durable end offset of each log of a log dir in one file, which is updated in place. That is
// cheap enough to do within milliseconds of each commit. After a crash the file shows whether a log has lost its newest
// records. The log itself cannot show that, because a shortened log looks valid.
//
// # Format
//
// The file consists of pages of 4 KiB with one record for each log. A record begins at a multiple of 32 bytes and lies
// within one sector, so a torn write leaves it wholly old or wholly new. Numbers are little-endian, and all other bytes are zero.
//
//	crc32c[4] offset[8] partition[4] topicLength[2] topic
//
// A record with a wrong checksum is ignored. The file therefore gives only a lower bound of a log's durable end: it can prove
// that a log has lost records, but never that a log is complete.
//
// The methods of File may be called from any goroutine. Get, Set, Remove and Keys do not wait for the disk.
package endfile
