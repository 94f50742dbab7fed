// Package outcome describes how a share group has finished the records that it has not accepted. A window notes them in
// a [Journal], and the share coordinator keeps a [History], which is stored in the same write as the finish. Accepted
// records are not noted, so they cost nothing.
//
// # Invariants
//
//   - A history has a bounded list of ranges for each class of outcomes, so that many expirations do not evict a record
//     that was given up. A full list drops its lowest offsets and raises its horizon, the offset from which the list is complete.
//   - A finished offset that is in no list and at or above every horizon was accepted.
//   - Merging a history a second time changes nothing, so a write may be repeated.
//
// # Goroutines
//
// A History is immutable once its Journal has been passed on. A Journal belongs to one goroutine at a time.
package outcome
