// Package prefetch asks the processor to load an object into its cache, without waiting for it.
//
// With thousands of partitions, the state of each has left the cache by the time its next batch arrives. Code that then
// reads a large struct waits for one cache line after the other. After a prefetch the lines arrive together.
//
// A prefetch is only a hint. It needs no lock, cannot fault, and does nothing on processors other than amd64.
package prefetch
