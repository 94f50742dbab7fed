// Package wire parses request headers, frames responses, and implements the codecs of the two performance-critical
// APIs, Produce and Fetch. All other APIs use franz-go's kmsg, except that the ShareFetch response has an encoder
// here that leaves the records in place. lists.go has the rules for repeated items that their handlers share, and
// [Refuser] builds their error responses.
//
// Invariants:
//
//   - No codec allocates in the steady state. Decoders fill structs whose slices keep their capacity between requests,
//     and byte fields alias the frame. Encoders append to the caller's buffer.
//   - No count or length from the wire is trusted. Before memory is allocated for an array, its count is checked
//     against the remaining bytes. A malformed request yields an error, not a panic. Callers still run decoders under
//     Guard, so that a decoder bug cannot let a client crash the broker.
//   - Record batches are opaque. A Produce request exposes them as a slice of the frame, and a Fetch response only
//     marks where they belong (see FetchResponse), so that they can be sent from memory or a file without a copy.
//
// The package starts no goroutines and takes no locks. A value must be used by one goroutine at a time.
package wire
