// Package schema defines what a parsed schema can do, and how a record names its schema. It has no state and no dependencies.
//
// The packages avro, protobuf and jsonschema implement [Schema], and package formats chooses among them. Package cache finds
// schemas by ID in a registry. The registry itself is package broker/feature/schema/registry.
//
// # Invariants
//
//   - Schemas and records come from clients. The limits below bound the time and memory of every function, and no input causes a
//     panic, or opens a file or a URL.
//   - A Schema is immutable, so any goroutine may use it. Only [Split] is short enough for an event loop.
package schema
