// Package ordering checks share.ordered=key with real clients and processes. `make test SUITE=ordering` runs it.
//
// Eight Java and eight confluent-kafka share consumers work on one partition of a three-node cluster. A producer sends
// numbered jobs for 1,000 keys, several of a key close together, and the workers release some first deliveries. The suite
// kills the partition's leader, the share coordinator and the group coordinator in turn, 20 times in all. Workers of both
// clients must go on while the node is down.
//
// The workers append to one journal, whose lines are thereby in the order of time. The suite checks that:
//
//   - no job arrives before a worker has decided to accept the previous job of its key;
//   - no job arrives after a later job of its key, except as a duplicate under a lock that has ended. Such a job was on its
//     way to the worker when its leader failed, and the broker must refuse the worker's acknowledgement;
//   - every job is accepted in the end.
//
// With --unordered the group lacks the config, which shows that the checks fail.
package ordering
