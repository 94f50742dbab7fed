// Package metadata simulates a cluster with many brokers and partitions in one process, and prints what its metadata
// costs. Each size is a column, so a row shows how a cost grows with the number of partitions.
//
// The controller, the metadata log and its snapshots are real, with one voter and without flushes. So is one broker's
// copy of the log, and its replica.Manager with a log for each replica. The simulation makes the requests of all brokers
// as direct calls, so the figures leave out the network and the encoding of requests. No records are replicated.
//
// The real broker receives nothing while the controller works, and the other way round. The CPU time of the process
// therefore belongs to one of them. Times are reported and not judged. The suite fails if a step leaves the metadata in a
// wrong state, or writes other records than it must.
package metadata
