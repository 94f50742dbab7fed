// Package visible decides which stored records a consumer sees, and reads them for Fetch.
//
// # Rules
//
// Rules judge a batch or a record. Fetch, share groups and look-up all use them. A record that is hidden stays hidden for
// as long as the rules stay the same, because time can only make more records expire.
//
// # Fields
//
// For a filter that names fields, a Decoder turns what has a schema ID into JSON. If the schema is missing or unusable, or the record
// does not fit it, a verdict that depends on the fields is Undecided, and never Filtered.
//
// If the registry has not answered, the verdict is Postponed: the read ends before the record, even within a batch,
// and its caller waits for the Lookup once it holds no slot. A record is also postponed when its batch has taken selector.MaxBatchSteps,
// so that one read stays short. The next read continues with it.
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
// to follow truncation, repair and moves of the log. The batch header decides for delay without decompression, and for a
// TTL once the whole batch has expired.
//
// # Hidden ranges
//
// One read examines a bounded number of bytes. The Reader remembers the hidden offsets at which a read has ended, so that
// the next one, of any consumer with the same rules, continues behind them. That memory is bounded. Forgetting a range
// costs only the time to examine it again.
//
// # Goroutines
//
// Session.Read waits for the disk and decompresses, so it must not run on an event loop. The same holds for a Decoder and for
// Lookup.Await. Nothing else blocks.
package visible
