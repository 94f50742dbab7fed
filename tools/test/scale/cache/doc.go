// Package cache checks the cache of recent data with real nodes in a memory cgroup, so it must run as root.
//
//	behind      with 8 GB of memory, a consumer that is 2 GB behind causes no disk read
//	replicated  likewise with three replicas and 1 GB; the followers cache nothing
//	scan        reading more old data than fits into memory does not evict recent data
//	pressure    three nodes share a cgroup, in which another program takes half of the memory; no process is killed
//
// No record may come from a file, and read_bytes of /proc/PID/io may grow only by a few blocks of metadata.
// A machine that is short of memory fails the first three.
package cache
