// Package status keeps the last hour of a node's metrics in memory, and fetches that history from all brokers of a cluster.
// The console and `millrace top` show it, so they need no Prometheus.
//
// # Recording
//
// A [Recorder] has one goroutine, which reads the node's counters every [Interval]. Event loops only add to the atomic counters
// of [Traffic]. The history takes less than 3 MB: an hour of samples, and the lag of the 200 groups that have most.
// The totals and the hour of the 1,000 busiest topics take up to 16 MB more, if all of them have traffic all the time.
// So does [QueueHistories] for 1,000 queues. The feature that counts their jobs owns it.
//
// [RecentLog] and [Identity] are what a node adds to the archive of `millrace profile`.
//
// # Protocol
//
// The request is DescribeConfigs for a resource of the type of [NodeRequest], which Kafka does not have. Its name is
// a [Query] in JSON, and the value of the one config in the response is a [Node] in JSON. An API key of its own would have
// to be announced in ApiVersions, because clients send no other keys, and Kafka's tools would list it as unknown.
//
// The request needs Describe on the cluster. The response omits the topics and groups that the caller may not describe.
// A node that is only a controller has no listener for clients, and so reports no status.
// A [TopicQuery] is a request of package extension, and needs only Describe on its topic.
package status
