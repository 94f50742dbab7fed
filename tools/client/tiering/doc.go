// Package tiering sends the requests of package tier/tiers, and summarizes their answers for the command line and the console.
//
// A query is repeated while its error is temporary. A command is sent once, because the broker goes on with it after its
// connection has failed.
//
// Names and messages can come from the store, which is not trusted. The caller must escape all text that it shows.
//
// Any goroutine may call the functions.
package tiering
