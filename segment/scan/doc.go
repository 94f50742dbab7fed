// Package scan reads the record batches of a segment file from front to back, and finds the next valid batch after a
// corrupt range. A Verifier lists the corrupt ranges of a whole segment. Recovery, scrubbing, index rebuilds and
// compaction use the package.
//
// A Scanner reads through a window of page-aligned memory, so it works on files opened with O_DIRECT, which keeps a
// scan from filling the page cache. It trusts nothing in the file: a batch length is accepted only if the batch
// ends within the file, and never causes a large allocation before the CRC has confirmed it.
//
// A Scanner belongs to one goroutine and blocks on the disk. It does not own its descriptor.
package scan
