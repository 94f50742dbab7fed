// Package records reads and writes the records of a topic for the command line, the console and the HTTP API. It is a Kafka client
// and knows nothing of the broker's internals.
//
// A [Position] names a place in each partition, and [Range.Resolve] turns it into offsets. A [Reader] returns pages from
// there on, each with a cursor from which another Reader, on any node, continues.
//
// A Reader sends its own Fetch requests. The consumer of franz-go would decompress and decode a whole response at once,
// so its memory use would depend on the data, and it does not tell how far it has read through aborted transactions and
// compacted offsets. A Reader holds one response of each leader and one decompressed batch.
//
// [Encoding] and [Parser] write and read the JSON form of a record, which is
// the same for the command line and the HTTP API.
//
// # Writing
//
// A [Producer] writes the records of one HTTP request with acks=all, and tells for each whether it was written, was
// refused, or has an unknown outcome.
//
// It sends its own Produce requests. The producer of franz-go would put the records of several HTTP requests into one
// batch, and fails all buffered records of a partition when one is refused.
//
// Writes are idempotent, so a batch can be sent again after a lost connection or an election. A call has a producer ID to
// itself, which it takes from a pool. Every batch has a higher epoch than the previous one and begins at sequence 0, so
// nothing is remembered about partitions, and a batch that was given up cannot be written after a later one.
//
// A partition has one batch in flight. After a batch has failed, the later records of its partition are not sent.
package records
