// Package visible decides which stored records a consumer sees. [Filter] gives those decisions to Fetch and to share groups.
//
// # Rules
//
// Rules judge a batch or a record. Fetch, share groups and look-up all use them. A record that is hidden stays hidden for
// as long as the rules stay the same, because time can only make more records expire. The batch header decides for delay without
// decompression, and for a TTL once the whole batch has expired.
//
// A filter must not be the only reason why a record is gone. So a record that is excluded by the group of a queue, or by the only group
// in retention.consumed.groups, gets a dead letter (share.go).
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
// # Goroutines
//
// A Decoder and Lookup.Await may wait, so they must not run on an event loop.
package visible
