// Package mirrored is the workload of the tests of mirrors. A Load writes three topics, to one cluster after another:
//
//	events    from an idempotent producer
//	payments  from a transactional producer, which aborts some transactions
//	state     from both; it is compacted
//
// The Load remembers what the producers were told. Check compares that with a cluster and with the records that failbacks have
// saved. Compare compares a copy with its source.
//
// A Load is safe for concurrent use.
package mirrored
