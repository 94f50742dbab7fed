// Package archive is the protocol by which the leader of a partition changes what the store has of it. It has no goroutine and no
// clock, and reaches the store, the log and the controller through interfaces, so a test can stop it at any step.
//
// An [Edit] writes objects, then a manifest, and then asks the controller to replace the partition's pointer. Only then do the
// replicas delete local records, and does the leader delete objects. An object is a range of offsets, and a new leader goes on
// at the pointer's end, so objects never overlap.
//
// # Invariants
//
//   - Everything that a pointer lists is in the store, whether the pointer is the current one or that of a backup. A sweep reads the
//     manifests of all backups, and assumes nothing about what they list.
//   - An object carries the sequence number of the pointer that will first list it. Once that number is committed, an object that
//     is not listed never will be. Nor will one of an ended leader epoch. So a sweep needs no clock, and is safe on a deposed leader.
//   - A leader deletes only in its partition's own directory. The objects that a restore has borrowed are not there.
//
// A Writer and its Edit belong to one goroutine at a time. Any goroutine may call a Bucket.
package archive
