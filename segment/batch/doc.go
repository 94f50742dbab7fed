// Package batch reads, validates and builds record batches in message format v2 (KIP-98, magic 2).
//
// A Batch is a slice that holds exactly one batch, in the form it has on the wire and in a segment. Batches and Records
// are views: they own no memory and are valid as long as the underlying bytes are. Any goroutine may call any function,
// provided that it may read those bytes or, for a setter, write them.
//
//	baseOffset int64 | length int32 | leaderEpoch int32 | magic int8 | crc uint32 |
//	attributes int16 | lastOffsetDelta int32 | baseTimestamp int64 | maxTimestamp int64 |
//	producerID int64 | producerEpoch int16 | baseSequence int32 | count int32 | records
//
// The CRC-32C covers everything from attributes to the end, so the base offset and the leader epoch can be changed in
// place without recomputing it.
//
// # Validation
//
//   - Validate checks the framing, header and CRC of a producer's batch. Afterwards all accessors are safe.
//   - ValidateRecords checks the structure of every record and the rules of the topic, for every codec.
//   - Next and All split bytes from a segment or a leader into batches, and check only length and magic. The caller
//     checks the CRC and the offsets.
//
// # Compression
//
// ValidateRecords, Records, ForEach, Recompress and Retain decompress a compressed batch into a pooled buffer. That
// takes too long to be done on a network event loop. The caller limits the decompressed size, and sizes declared in the input are not
// trusted. In a broker the limit comes from a Slot, which bounds the memory that the process uses for decompression.
package batch
