// Package topics has the console's pages for topics and their records.
//
// Keys, values and headers are untrusted. They reach a template only as the pieces that content.go makes, which have a
// bounded size and no invisible characters.
package topics
