// Package replica owns the partitions that this broker hosts. It corresponds to Kafka's ReplicaManager.
//
// A Manager follows the metadata image (Apply). It opens the logs of new partitions, passes configuration changes on
// to open logs, and deletes the logs of removed topics. It also chooses the log dir of each new partition and moves
// replicas between log dirs. Request handlers find partitions with Lookup, which takes no lock.
//
// # Partition states
//
//	opening -> online     the log is open and this broker leads the partition
//	opening -> offline    the log could not be opened
//	offline -> online     a retry succeeded; only a full disk or a lack of file descriptors is retried
//
// # Startup
//
// Call New, then Load with the first image, then subscribe Apply to the metadata store, then call FinishStartup. Only
// then may requests be served.
//
// # Goroutines
//
// Lookup, Partition, Topic, TopicByID and the methods of Topic never block and may be called on event loops. All other
// methods may wait for a disk.
//
// The logs of a log dir are opened and deleted by tasks on that dir's queue, in the order of the metadata changes.
// Apply waits for those tasks only while they make progress, so a hung disk does not hold up metadata changes or the
// other log dirs. Each replica move has a goroutine of its own.
//
// Lock order: mover.requests, the metadata store's mutex, Manager.mu, then mover.mu or placement.mu. The last three are
// never held across a file system call that writes.
package replica
