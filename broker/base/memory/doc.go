// Package memory divides the memory limit of the process among the components of a node, and reports when memory is short.
//
// A [Budget] is computed once, before the node opens anything, and never changes. Each component is given its size and
// enforces it itself. Without a memory limit, the configured sizes apply. A feature that keeps state for clients adds a
// field to [StateBudget].
//
// Only the cache of recent data has a size that changes. [SizeCache] has one goroutine, which shrinks it when the
// machine or a cgroup is short of memory.
//
// A [Watch] has one goroutine, which samples the heap and the server's request memory. Any goroutine may read its result.
package memory
