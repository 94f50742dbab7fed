// Package oldlevel refuses log dirs and clusters whose feature level is below meta.OldestLevel.
//
// The level is the highest one that the metadata records. A single node records none, and has the highest level that its
// latest registration supports. Empty log dirs and those of Apache Kafka have no level, and are accepted.
//
// The package only reads, takes no lock and has no goroutines. It skips what it cannot read: opening the log dir reports
// or repairs that.
package oldlevel
