// Package schema defines what a parsed schema can do. It has no state. Package framing says how a record names its schema.
//
// The packages avro, protobuf and jsonschema implement [Schema], and package formats chooses among them. Package cache finds
// schemas by ID in a registry. The registry itself is package registry, and package schemas has its requests.
//
// broker/feature_schema.go connects these seams: configs (package schemaconfig); check an append (package validate); and extend the
// controller, answer a request and an HTTP port (package registry). It offers its cache to the filters of other features.
//
// # Invariants
//
//   - Schemas and records come from clients. The limits below bound the time and memory of every function, and no input causes a
//     panic, or opens a file or a URL.
//   - A Schema is immutable, so any goroutine may use it. None of its work is short enough for an event loop.
package schema
