// Package inspect finds out what the batches of a read hold for a share group.
//
// For a group and topic without queue features, [Headers] is enough, and the batches are sent from the log without a
// copy. Otherwise a [Scanner] decodes the records, a chunk at a time, and describes them to package window. It then
// copies the records that were acquired into batches of their own, so that a response has few others.
//
// # Memory
//
// A scanner holds one read, one chunk and the response. A chunk ends after chunkBytes of records, or within a batch
// after maxChunkRecords. No batch of a response is larger than the stored one.
//
// The package takes no locks and starts no goroutines. It waits for decompression slots and for the disk, so an event loop must not
// call it.
package inspect
