// Package selector parses and evaluates message selectors: the subset of SQL-92 that JMS and RocketMQ use, over a
// record's headers, key and timestamp, and the fields of a key or a value in JSON.
// docs/queue-reference.md introduces the language, and the section Values has its exact rules.
//
// The lexer bounds length and nesting (lexer.go). The parser (grammar.go) has the compiler give each node one of three
// types (compile.go): condition, number or text. Every type error is therefore found when the selector is set. EvaluateWith
// reads the record's headers once and walks the typed tree. One pass over a JSON document checks it and finds all its
// fields (json.go). The caller decodes other formats into JSON.
//
// # Values
//
// A header, a field or the key is UTF-8 text, which is converted as needed. Of several with one name, the last counts.
//
//   - It is compared byte by byte with a string, and with another such value by = and <>.
//   - It is a number when it is compared with a number, ordered against another such value, or used in arithmetic. A number
//     has at most 32 characters, no spaces, and an exponent of at most two digits. Signed integers of 64 bits are exact. Other
//     numbers and all quotients are float64.
//   - As a condition, it is true or false, in any case.
//   - A field with an RFC 3339 time or a date is an instant beside a string that is one too, and milliseconds since 1970 where
//     a number is needed. A date is midnight in UTC, but only text for =, <> and IN with strings.
//   - An object or an array is its JSON text.
//
// A missing or null value, a failed conversion and a division by zero are NULL. Conditions follow SQL's three-valued logic, and a
// record matches only on TRUE.
//
// A number beyond the limits above, an overflow, and a field of JSON that is malformed or has more than 1,000 levels are unreadable.
// The outcome is then Undecided, unless the rest of the selector decides it.
//
// # Invariants
//
//   - A Selector is immutable, so any goroutine may use it.
//   - Parse takes linear time, because every node of a cluster parses every stored selector.
//   - EvaluateWith never fails. It allocates nothing but a pooled buffer for strings with escapes.
//   - EvaluateWith takes at most its limit of steps, and two passes over the key and headers. Beyond that the outcome is
//     Undecided, and the caller must take the safe side.
package selector
