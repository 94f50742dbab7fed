// Package health checks a cluster as a Kafka client: its brokers, its quorum, its disks and the partitions that need
// attention. `millrace cluster status`, `millrace top`, the console and the HTTP API all show its Report.
//
// A check believes no single node:
//
//  1. It asks all seeds at once for the list of brokers, and takes the first answer.
//  2. It asks every broker, fenced or not, for its conditions (package condition) and its log dirs.
//  3. It takes the metadata from the most current broker that has answered. That broker also forwards the questions for
//     the controller, and relays the conditions of the nodes that are only controllers.
//  4. It waits briefly for the brokers that are behind or have transient conditions, and reports what remains.
//
// Each broker is asked on a connection of its own, so one that hangs delays only its own answer. Apache Kafka reports no
// conditions, and is judged by the standard requests alone.
package health
