// Package wait pauses and wakes goroutines, keeps what waits in order, and measures durations. It starts no goroutines.
//
// Each separate instant at which a timer fires or a message arrives wakes several threads of an idle process. Periodic work
// therefore runs on one grid of instants, with [Ticks], [NextTick], [UntilTick] or [RoundUp], and not on a time.Ticker.
//
// ForTrue and ForSuccess poll a condition. They are mainly for tests and benchmarks; the server prefers to wait for events.
package wait
