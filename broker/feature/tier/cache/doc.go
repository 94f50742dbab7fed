// Package cache reads tiered records for package replication, through a cache of manifests, footers and chunks.
//
// No reader ever waits here. One that misses starts a load, gets replication.ErrTierBusy, and is woken through its partition. So
// the partitions of a fetch load in parallel, and a slow store delays no local record. Concurrent readers share one load.
//
// # Limits
//
// An entry cannot be evicted while it is being loaded, has not been read yet, or is part of an unsent response. Those bytes count
// against a user, who may hold at most as much as is still free. Loads are divided likewise. A reader that finishes chunks is given
// the next ones in advance, but only while three quarters of the cache are free, so that many readers do not evict each other's
// chunks. Adjacent ones share a request. An eighth of the cache is reserved for manifests and footers, and half of the processors
// may decrypt and check chunks. What nobody has read for five minutes is dropped, except from that eighth.
//
// Any goroutine may call a Cache, also an event loop. Its lock is a leaf.
package cache
