// Package content makes the keys and values of records readable and searchable, and encodes them from JSON. The command line, the
// console and the HTTP API share it.
//
// A [Decoder] uses the schema that a record names. Without one it shows what can be known: the schema's ID, the field numbers of
// Protobuf, an integer key. It also knows the internal topics. A [Filter] selects records by text and by fields, and an [Encoder]
// writes Confluent's wire format.
//
// # Invariants
//
//   - Decoding never fails. Bytes that cannot be decoded come with the reason, and a registry that does not answer delays a listing once.
//   - A Filter never guesses. If it needs a schema that is unavailable or forbidden, it returns an error.
//   - A Decoder has its own cache, and serves one user. In a node it lasts for one request, so it shows no schema that the user may
//     not read now. It takes its memory from the context (fair.WithMemory). Equal texts are parsed once for all Decoders.
//
// A Decoder with its Filters and Encoders belongs to one goroutine at a time.
package content
