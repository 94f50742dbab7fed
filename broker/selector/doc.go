// Package selector parses and evaluates message selectors: the subset of SQL-92 that JMS and RocketMQ use, over a
// record's headers, key and timestamp. docs/queue-reference.md defines the language.
//
// The lexer bounds length and nesting (lexer.go). The parser (grammar.go) has the compiler give each node one of three
// types (compile.go): condition, number or text. Every type error is therefore found when the selector is set. Evaluate
// reads the record's headers once and walks the typed tree.
//
// # Invariants
//
//   - A Selector is immutable, so any goroutine may use it.
//   - Parse takes linear time, because every node of a cluster parses every stored selector.
//   - Evaluate allocates nothing and never fails. A value that cannot be computed is NULL.
//   - Evaluate takes at most its limit of steps, and two passes over the key and headers. Beyond that the outcome is
//     Undecided, and the caller must take the safe side.
package selector
