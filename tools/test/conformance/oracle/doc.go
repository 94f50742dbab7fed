// Package oracle sends the same requests to two brokers over raw connections and compares the responses field by field.
// One broker is Apache Kafka, the oracle; the other is the broker under test.
//
// A Probe is a short sequence of requests on its own connections. The responses are decoded with kmsg and recorded as a
// list of fields (path and value). The package does its own framing, so that probes can send unsupported versions,
// partial frames and wrong lengths, and can observe a closed connection. Each probe runs against both brokers
// concurrently with the same topic, group and instance names, so most responses are identical. The probe's rules mask
// values that cannot match, such as ports, generated IDs and timestamps. Producer IDs from a broker are numbered in the
// order in which the probe received them.
//
// Every remaining difference must be listed, with a reason, in the differences file. An unlisted difference fails the
// run, and so does a listed one that no longer occurs.
//
// The tests of this package vary every list of every API, and compare with a recording of Kafka. See testdata/node.yaml.
//
// Probes run on a few goroutines. A probe that reads or changes broker-wide state is marked Alone and runs by itself. A
// Run must be used from one goroutine.
package oracle
