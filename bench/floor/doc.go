// Command floor is a minimal server that a Kafka client can produce to and consume from. It does only the work of
// moving the bytes, and so gives a baseline for real brokers on the same machine.
//
// It reads a whole Produce request, checks the CRC of each batch, sets its base offset and copies it into aligned
// memory. Each partition has one file, written with O_DIRECT and DSYNC or, with --io=buffered, through the page cache
// without a flush. The response waits for that write, and each write includes everything that arrived during the
// previous one. Fetch sends whole batches from the same file with sendfile. There are no indexes, segments, groups,
// fetch sessions, limits, sequence checks, recovery or persistent metadata.
//
// With --io=slabs it is a sink, the baseline for producing without waiting for the disk. The sink runs on gnet's event
// loops, reads Produce requests directly into slabs and responds as soon as a request is complete. It writes full slabs
// unchanged to one circular file with O_DIRECT. It checks no CRCs and does not support Fetch. With --io=nothing the
// slabs are discarded, which measures the client alone.
//
// The other modes use plain sockets, with two goroutines per connection and one per partition. For large requests that
// is as cheap as an event loop, and simpler. A connection's reader goroutine parses and appends. Only its responder
// goroutine writes to the socket, in request order. Only a partition's writer goroutine writes to its file. The
// partition's mutex guards its state.
package main
