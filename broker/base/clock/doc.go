// Package clock gives a node the time that it stores and acts on, so that one wrong wall clock deletes and releases
// nothing. Timeouts do not need it, because they use the monotonic clock.
//
// # The cluster's time
//
// [Clock.NowMs] is the node's wall clock while that is within 5 seconds of a reference, and otherwise the reference. The
// reference runs with the time since boot, which nobody can set. Brokers send a [Report] with each heartbeat. The active
// controller compares the reports and its own clock, and its [Verdict] says where the reference comes from:
//
//	majority   More than half of the clocks agree, and at least two. The reference is their time.
//	disputed   The clocks differ and there is no majority, as with two nodes. The reference is the time that the nodes
//	           had before. If there is no such time, or a choice of two, it is the earlier one.
//	unopposed  No other clock differs, as on a single node. The reference follows the wall clock, but ignores a jump in
//	           either direction for 15 minutes. More than a day between two boots counts as a jump.
//
// A node that hears no verdict keeps its reference, also across a restart of the process. After a boot it has none until
// the first verdict. It expires nothing until then, and a broker serves no client.
//
// # The time of expiry
//
// Deletion cannot be undone, so [Clock.ExpiryMs] is more careful. It is not later than any clock that may be right. It also
// ignores a forward jump of the cluster's time for a day, because a faulty time server can mislead all nodes at once.
//
// # Files
//
// Each log dir has the state in .millrace_clock, as a CRC-32 in hexadecimal, a space and JSON. If that file is missing or
// corrupt, a modification time says when the node last ran.
//
// # Goroutines
//
// The types state and poll have the logic, and no clock or I/O. Any goroutine may call a Clock, including an event loop.
// Reading the time takes a lock about once a second. One goroutine for each log dir saves the state.
package clock
