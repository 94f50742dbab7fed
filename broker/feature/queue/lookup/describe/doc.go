// Package describe says what one stored record is, for package lookup: its content, whether consumers see it, its part in a
// delayed message, and how share groups treat it. The results do not refer to the record's batch.
//
// Describer.Describe may wait for the disk. The package has no goroutines and no locks.
package describe
