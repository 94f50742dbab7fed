// Package rig is the harness shared by the programs that test a real broker under load and faults. It provides the
// broker processes (Broker, Cluster), clients (Producer, Consumer) and a reader for whole partitions (ReadBack). Workload
// combines the clients for the tests of a cluster. Package history checks the results. Run has the flags and the working
// directory of a suite. Every process is started by bench/load/launch.
//
// Producer and Consumer record only outcomes that the broker confirmed; any other outcome stays unknown. They reconnect
// within milliseconds of a restart and retry indefinitely.
//
// A Broker must be used from one goroutine. Producers, consumers, findings and the history are safe for concurrent use.
package rig
