// Package rules has what the controller checks for queues: it refuses configs and partitions that would lose unfinished jobs or
// change their order. It has no I/O. See controller.Rules for when each rule runs.
package rules
