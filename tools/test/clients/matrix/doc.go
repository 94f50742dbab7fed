// Package matrix tests that Kafka clients interoperate through one broker, or with --nodes 3 through a cluster.
//
// Every client in clients.go writes the records of dataset.go with each codec it supports, one topic per codec. Every
// client then reads every topic, and each record's key, value, headers, timestamp and order are compared. Two members
// of each client share a group and commit part of a topic. Later pairs resume from the committed offsets, once after a
// broker restart. Apache Kafka's kafka-dump-log reads every segment. Finally, every client writes the records of
// realistic.go to compacted topics and reads all of them before and after compaction. With three nodes, Apache Kafka's
// admin tools also run through each broker. With --security, the clients use a secured listener (security.go).
//
// The programs that drive the clients are in the sibling directories and use the protocol in ../README.md. kcat and the
// Java command-line tools are run directly. The output has one line per check and ends with "N passed, N failed".
package matrix
