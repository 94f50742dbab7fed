// Package link is the state of mirrors in the metadata log, and the rules by which it changes. It has no I/O.
//
// A [Link] names a source cluster. It has a [Topic] for each topic that it has created or taken over, and that has a [Partition]
// for each partition with something to remember. All three are JSON in config records of resource type 0, which no client can
// read or alter and which Kafka's tools can decode:
//
//	resource             key        value
//	mirrors              NAME       Link
//	mirror/NAME          TOPIC      Topic
//	mirror/NAME/TOPIC    INDEX      Partition
//	mirror-leases        NAME       Lease
//	mirror-quotas/NAME   quota      the value that the link has set
//	mirror-groups/NAME   GROUP      a hash of the configs that the link has set, and when
//
// A topic is read-only while it has the config mirror.name, which changes in the same commit as its Topic.
//
// Brokers send a [Change] to the controller, which passes it to [Apply]. A Change may be repeated after a timeout, so each is
// idempotent or is refused the second time.
//
// # Invariants
//
//   - Only the partition's current leader changes a Partition, and only from the version that it has read. Resuming and
//     lowering DeleteRetentionMs are the exceptions, and raise the version too.
//   - A topic becomes writable in the commit in which the last of its partitions is sealed.
//   - A promoted topic is not copied again, even after it was deleted, except by a failback.
//   - A link never changes a topic, an ACL, a quota or the configs of a group that it has not created, except by a failback.
//
// Any goroutine may call the package.
package link
