// Package dirmeta handles the small files by which Kafka identifies directories: the lock and meta.properties of a log
// dir, and the partition.metadata of a partition directory. It also builds and parses the names of the directories in a log dir:
//
//	TOPIC-PARTITION                 a partition
//	TOPIC-PARTITION.HEXID-future    a copy of a partition that is being moved into this log dir
//	TOPIC-PARTITION.HEXID-delete    a partition that is being deleted
//	TOPIC-PARTITION.orphan-NANOS    a partition that is not in the metadata, set aside for the operator
//
// The first three forms are Kafka's. TOPIC-PARTITION alone can be as long as the file system allows for a name, so the forms
// with a suffix shorten it where necessary.
//
// The package has no state. Any goroutine may call it, but the functions for files wait for the disk.
package dirmeta
