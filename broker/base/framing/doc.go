// Package framing reads Confluent's wire format, in which a key or a value names its schema by an ID. It has no state.
//
// A reader of records must tell such data from plain text even on a node that cannot decode it. Whether it can is up to [Decoders].
package framing
