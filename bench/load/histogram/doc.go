// Package histogram records durations and computes their quantiles.
//
// A histogram has 64 linear buckets per power of two of nanoseconds, so the error of a quantile is at most 1.6 %.
// Adding a value takes no lock, allocates nothing, and is safe for concurrent use.
package histogram
