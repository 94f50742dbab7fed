// Package audit records failed logins, denials and administrative changes as JSON, one object per event.
//
// # Goroutines
//
// Any goroutine, including an event loop, may report an event. A report takes one mutex, which is never held during
// I/O or encoding. One goroutine encodes the events and writes them to the Destination. It repeats a write that has
// failed, so an event may be written twice.
//
// # Changes
//
// A change that took effect, or may have, is never cut. A long detail continues in further resources and events. A long
// name is abbreviated, and given in full as a detail. A request calls Admit first, which waits while many of its user's
// changes are unwritten.
//
// # Floods
//
// Anybody can cause a failure, so failures must neither fill the disk nor displace the changes.
//
//   - Within a window of ten seconds, the first failure of a kind is written at once. Its repetitions are counted, and
//     become one event at the end of the window. Counting does not allocate.
//   - One principal at one address gets 100 kinds of failure per window. Its other failures are counted without details.
//   - Failures and changes wait for the destination in separate queues, which are bounded. A user gets only a share of
//     each, and of the kinds of failure.
//
// An event that exceeds these limits is dropped. The number of dropped events is itself written as an event.
package audit
