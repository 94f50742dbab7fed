// Package pace schedules the records of a rate-limited load and determines when their latency starts.
package pace
