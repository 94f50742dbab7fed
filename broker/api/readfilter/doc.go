// Package readfilter has the terms in which a feature hides stored records from Fetch and from share groups (rules.go), and the Reader
// that leaves them out of a Fetch. The core needs the Reader too, for the stored batches that some clients cannot handle.
//
// # Reading
//
// A Reader leaves hidden records out as compaction does: a batch keeps its offset range and its codec. It also leaves out
// the records before the requested offset, and batches that have no record left, because several clients do not get past
// a response that has no record for them. For the same reason it removes transaction markers. A read_committed consumer
// then could not tell where an aborted transaction ends, so the Reader removes those batches itself, and the response
// lists no aborted transactions.
//
// The log is read in chunks. The batches of a chunk up to the first one that changes are returned as references to the
// log's own memory or files. The rest is copied.
//
// There is no index of the batches that have hidden records. It could not serve filters, which change, and it would have
// to follow truncation, repair and moves of the log.
//
// # Hidden ranges
//
// One read examines a bounded number of bytes. The Reader remembers the hidden offsets at which a read has ended, so that
// the next one, of any consumer with the same rules, continues behind them. That memory is bounded. Forgetting a range
// costs only the time to examine it again.
//
// # Goroutines
//
// Session.Read waits for the disk and decompresses, so it must not run on an event loop.
package readfilter
