// Package inspect reads the files of a log dir without a broker, to print them or to check them for corruption.
//
// Where a format is simple, the package decodes it independently of the package that writes it, so that a bug there
// cannot hide itself here. It never writes, and its memory use is bounded by the size of the files.
//
//	.log                     v2 record batches, optionally followed by zeros
//	.index .timeindex        entries that point into the segment's .log file
//	.txnindex, .txnsum       aborted transactions, and their checksum
//	delay.*, .lookup         the indexes of delayed messages and of keys; only verified
//	.snapshot                producer state
//	.checkpoint              a snapshot of the metadata log, as record batches
//	leader-epoch-checkpoint  leader epochs and their start offsets
//	*-checkpoint             an offset for each partition of a log dir
//	meta.properties partition.metadata .kafka_cleanshutdown
//	.journal/ .millrace_stopped
//
// Stop the broker first: while it runs, the ends of the files are not consistent with each other.
package inspect
