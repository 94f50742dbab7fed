// Package epoch is the leader epoch cache of a log, and the format of its file, leader-epoch-checkpoint. The cache
// records the offset at which each leader epoch begins. Followers and consumers use that to find the offset at which
// their copy of the log diverges from the leader's (KIP-101, KIP-320).
//
// The file is text, as in Apache Kafka: the version (0), the number of entries, and one line "EPOCH STARTOFFSET" for
// each.
//
// Epochs rise strictly from entry to entry, and start offsets never fall. A Cache is not safe for concurrent use. The
// caller locks it, and decides when to write the file.
package epoch
