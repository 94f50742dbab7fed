// Package catalog is the state of a schema registry, as a function of the records of its topic. It has no I/O and no clock.
//
// # Records
//
// Keys and values are JSON, in the form that Confluent's registry uses, so a copy of its topic can be read.
//
//	SCHEMA          one version of a subject; a tombstone deletes it permanently
//	DELETE_SUBJECT  marks the versions of a subject up to a number as deleted
//	CLEAR_SUBJECT   permanently deletes the marked versions of a subject; only read
//	CONFIG, MODE    the settings of a subject, or of all subjects
//	NOOP            ignored, except for those that hold the highest ID and the IDs of permanently deleted schemas
//
// # Invariants
//
//   - Replaying the topic gives the same state before and after compaction. So a change reuses the exact key bytes of the record that
//     it replaces, and a deletion has a tombstone for every form in which the key has occurred.
//   - An ID is never assigned twice. The highest one has a record of its own, which outlasts the deletion of its schema.
//   - Only Apply changes the state. The other methods return the records that would make a change.
//
// A Catalog has no lock. Any number of goroutines may read it while none calls Apply. A Version and a Schema never change, so they
// may be used afterwards.
package catalog
