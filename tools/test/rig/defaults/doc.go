// Package defaults is a workload of clients with default settings, from franz-go or from librdkafka.
//
// The other workloads shorten their clients' time-outs and refresh their metadata every second, so they get away from a
// sick node by themselves. These clients move only when the cluster tells them to, as those of most applications do.
//
// A Workload has three topics, whose retention time is days:
//
//   - events has a producer, and a consumer group with the classic protocol or that of KIP-848;
//   - transfers has a transactional producer for each coordinator, and a read_committed consumer;
//   - quiet has a consumer, and gets a record from a new client every few seconds. That client finds the current leader,
//     so no write makes a deposed leader notice that it is deposed.
//
// The only settings are the addresses, the credentials, the names of groups and transactions, the group protocol, the
// isolation level, and that consumers begin at the earliest offset. Producers choose their partitions.
//
// librdkafka's default producer is not idempotent, so duplicates are no violation. An offset must have one value for
// every client and at the end, a consumer must skip no record, a transaction must be visible entirely or not at all, and
// neither a record nor the offset of an idle group may expire.
//
// librdkafka runs in a Python process (clients.py) with the confluent-kafka that tools/test/clients/install.sh installs.
package defaults
