// Package pattern compiles and matches the regular expressions of clients. No other package may compile one.
//
// The syntax is RE2's, as in Kafka, and a pattern must match a whole name. Each stage has a limit that is checked before
// its cost arises: the text and its costly classes before parsing, the size of the program before compiling, and the steps
// while matching. Package regexp cannot count steps or stop, so this package runs the program itself.
//
// A [Pattern] is immutable. A [Search] matches many names for one client, and belongs to one goroutine. A user runs one
// search at a time in a process. A [Finder] matches a part of a text instead, within steps that its caller counts.
package pattern
