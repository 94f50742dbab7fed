// Package counts has the query and the answer of the request that asks a leader what groups have yet to receive from its
// partitions. The request names no topic, because one query covers many.
//
// The package has no state, so any goroutine may call it.
package counts
