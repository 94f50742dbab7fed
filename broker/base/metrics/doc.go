// Package metrics describes the metrics of a node as rows: a name, a help text and a function that reads the value.
// Package http serves them.
//
// A package in broker/ that counts something exports its rows from its metrics.go, and package broker collects them. The
// folders below broker/ cannot import this package, so their rows are here: network.go, storage.go and replication.go.
//
// Values are read at scrape time, on the goroutine of the HTTP request. The package starts no goroutines.
package metrics
