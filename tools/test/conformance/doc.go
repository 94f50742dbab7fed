// Package conformance runs black-box tests that compare Millrace with Apache Kafka 4.4.
//
//	go run ./tools/test conformance                  both parts
//	go run ./tools/test conformance oracle           the oracle comparison
//	go run ./tools/test conformance kgo              the tests of franz-go's kgo package
//	go run ./tools/test conformance --nodes 3 kgo    the same against three nodes, with replication factor 3
//	go run ./tools/test conformance --secure kgo     the same with TLS, SCRAM and an authorizer
//
// The oracle comparison (package oracle) runs a few hundred probes over raw connections against Kafka and Millrace and
// compares the responses field by field. differences.txt lists each allowed difference with its reason. The kgo part
// (package kgosuite) builds franz-go's tests from the module cache and runs them against Millrace only. kgo-allow.txt
// lists the tests that may fail. An entry in either file that no longer applies fails the run.
//
// The command starts both brokers on free loopback ports with empty directories and stops them at the end. Use --kafka
// and --millrace to test brokers that are already running.
package conformance
