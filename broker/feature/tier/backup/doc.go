// Package backup makes, expires, verifies and restores backups.
//
// A backup is one object: a state.Snapshot with the topics, the users and the other metadata, and with a copy of each partition's
// pointer. The records are in the partitions' own objects, which tiered storage and all backups share. So a backup uploads only
// what is new, and package archive keeps what a backup lists.
//
// # Consistency
//
// To flush a partition is to upload it as it is at one moment after the backup has begun. The topics with the positions of groups are
// flushed first, so no position in a backup is beyond its records. The queues are next, and delete nothing until then. Each of
// these steps waits for the markers of committed transactions. One that commits later may be in only some of its partitions: a restore
// aborts those that are open at the end of a partition, and producers begin anew.
//
// # Restoring
//
// A restore is one commit, which creates the topics with pointers to the backup's objects. Very large configs take several commits, and
// if one of those fails, so does the command. Each leader then loads what must be local (package replication), and later copies the
// tiered objects to the partition's own directory. Only a pin is written to the backup's directory, so its cluster may still be running.
//
// A pin keeps a backup from expiring. The restore writes CLUSTER/pins/NUMBER-TIME-RANDOM and then looks for NUMBER-expired, and the
// expiry does the opposite, so at least one of them sees the other.
//
// # Goroutines
//
// One goroutine at a time may call Step, and likewise Expire. Any goroutine may call the other methods.
package backup
