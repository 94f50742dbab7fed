// Package ordering is the workload ordered-keys of the suite cluster, which checks share.ordered=key with real clients.
//
// Eight Java and eight confluent-kafka share consumers work on one topic. A producer sends numbered jobs for 1,000 keys,
// several of a key close together, and the workers release some first deliveries.
//
// The workers append to one journal, whose lines are thereby in the order of time. The workload checks that:
//
//   - no job arrives before a worker has decided to accept the previous job of its key;
//   - no job arrives after a later job of its key, except as a duplicate under a lock that has ended. Such a job was on its
//     way to the worker when its leader failed, and the broker must refuse the worker's acknowledgement;
//   - every job is accepted in the end.
package ordering
