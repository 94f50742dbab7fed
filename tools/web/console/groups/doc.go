// Package groups has the console's pages about groups of every type: their members and lag, and the reset of their offsets.
//
// A group's name is the query parameter group. It cannot be part of the path, because any text is a valid name, and
// browsers remove the segments "." and "..".
package groups
