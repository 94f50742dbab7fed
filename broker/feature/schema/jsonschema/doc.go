// Package jsonschema implements [schema.Schema] for JSON Schema, in drafts 4, 6, 7, 2019-09 and 2020-12. A schema without a known
// $schema is read as draft 7. A parsed schema is immutable, so any goroutine may use it, except an event loop.
//
// [Parse] reads each text into a flat list of tokens, and compiles those into a graph of nodes. Records are read into tokens too. The
// package has its own validator because it must count its steps and stop. The tests compare it with a library that cannot do so.
//
// # Differences from the specification
//
//   - A $ref finds only the schema itself and its imports. A reference to a metaschema accepts any object or boolean.
//   - format and the content keywords are not checked. $vocabulary is ignored.
//   - An object with the same key twice is invalid, because readers disagree about its value.
//   - Patterns run as RE2, with \uXXXX and with lookaheads that follow a leading ^. A schema may have other patterns, such as one with
//     a back-reference. A value that must be matched against one is refused with that reason.
//
// # Compatibility
//
// CanRead returns no reason only if it has proved that the reader accepts every value that the writer accepts. The rules have
// Confluent's names. Two changes that Confluent allows are refused, because old records would then fail validation: a new required
// property with a default, and a new alternative of a oneOf that a value of an old alternative may fit too.
package jsonschema
