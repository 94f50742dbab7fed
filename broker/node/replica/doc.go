// Package replica owns the replicas that this broker hosts. It corresponds to Kafka's ReplicaManager.
//
// A Manager follows the metadata image (Apply). It opens the logs of the partitions that list this broker as a replica,
// passes each partition's state and configuration on to it, and deletes the logs that the metadata no longer lists. It
// also chooses the log dir of each new replica and moves replicas between log dirs. Request handlers find partitions
// with Lookup, which takes no lock. Package replication decides the role of a partition.
//
// The Manager never writes metadata. Whenever the metadata names no log dir for an open replica, or the wrong one, the
// Manager asks the controller to record the right one, in the background and until that has succeeded.
//
// A reassignment adds and removes replicas like any other change to the metadata. The Manager also derives the
// replication throttles from the configs; see throttle.go.
//
// Features have three seams here: [LogPolicy], [RemoteLog] and [Tasks].
//
// # Replica states
//
//	opening  -> starting   the log is open
//	starting -> online     the partition knows its metadata; it may be the leader, a follower or inactive
//	opening  -> offline    the log could not be opened, or has damage that the registration did not list
//	offline  -> starting   a retry succeeded; only a full disk or a lack of file descriptors is retried
//	offline  -> starting   the controller has been told of the damage
//
// # Startup
//
//  1. New, then Load with an image that is up to date.
//  2. Register the broker, with the result of Damaged.
//  3. Activate.
//  4. Subscribe Apply to the metadata store, and wait until it has seen the registration.
//  5. FinishStartup. Only then may requests be served.
//
// No partition takes a role, and no log is repaired, before step 3. locate.go describes what becomes of a replica whose
// log dir or directory is missing.
//
// # Goroutines
//
// Lookup, Partition, Topic, TopicByID, Applied and the methods of Topic never block and may be called on event loops.
// Apply, ReportLogs, FailedDirs and UnwritableDirs never wait for a hung disk. All other methods may.
//
// The logs of a log dir are opened and deleted by tasks on that dir's queue, in the order of the metadata changes.
// Apply does not wait for those tasks, so neither a hung disk nor the creation of many partitions delays a failover.
// Each replica move has a goroutine of its own.
//
// Lock order: mover.requests, Manager.mu, mover.mu, then assigner.mu, placement.mu or listeners.mu. Only the first is
// held across a file system call that writes. Manager.mu is held during every Partition.Update, so that the partition's
// state and the answers of isr.Cluster come from the same image.
package replica
