// Package report tells clients, other brokers and Prometheus what package backlog counts. It answers the request of package
// counts on a partition's leader, sends that request for the lag of groups, and exports the metrics of each queue.
// It also keeps the last hour of those figures for the console, and answers the request for a queue's workers.
//
// # Invariants
//
//   - Queues are counted every status.TopicInterval, and anything else only if somebody asks.
//     An empty partition costs no read and no request.
//   - A count tells no more about the content of records than the caller could learn otherwise. A view is counted only for a
//     caller who may read it. The filter of a share group applies only where the group may consume.
//
// # Goroutines
//
// A request runs on its connection's goroutine. A scrape starts one goroutine that measures the queues, and waits for it only
// briefly, so that a slow disk does not delay the other metrics. RecordHistory shares that measurement.
package report
