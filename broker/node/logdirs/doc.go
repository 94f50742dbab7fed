// Package logdirs owns the log dirs of a node as a whole. Package segment owns what is inside each of them.
//
// A start calls the methods of [Dirs] in this order:
//
//  1. Open locks each log dir and replays its journal. FindMetadata chooses the one with the metadata log.
//  2. When the metadata is up to date, RestoreIDs repairs lost directory IDs, and CountStart refuses an older copy.
//  3. On a broker, Load opens the partitions, and CountRestored follows the registration.
//  4. AllowDeletion starts retention, and StartCleaner starts compaction.
//  5. FinishStart removes the files that record a rollback or undone metadata.
//
// # Invariants
//
//   - A partition directory that the metadata does not list is renamed. It is deleted only if its topic was deleted.
//   - Nothing is deleted by a policy before AllowDeletion, or without current metadata unless a disk is full.
//
// # Goroutines
//
// One goroutine makes the calls above. Afterwards any goroutine may use Dirs. The log dirs and the cleaner call back on
// their own goroutines.
package logdirs
