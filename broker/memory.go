package broker

import (
	"fmt"
	"math"
	"runtime/debug"

	"millrace/broker/config"
	"millrace/net/server"
	"millrace/segment"
)

// memoryBudget is what the parts of the node may take, bytes. What is configured holds where there is memory for it.
type memoryBudget struct {
	slabs          int64 // log.slab.bytes of each log dir
	dedupe         int64 // log.cleaner.dedupe.buffer.size, which can be altered at run time
	input          int64 // requests that are not answered
	output         int64 // answers that clients have not taken, without the records in them
	queue          int   // requests of a connection whose answers it has not taken; 0: the server's default
	frame          int64 // the largest request
	decompressions int   // batches that are decompressed at a time; 0: one for each processor
	decode         int64 // control requests that are decoded at a time, and as much of fetches of many partitions

	partitions int // there may be
}

// restBytes is what everything but slabs of the default size does with.
const restBytes = 1 << 30

// unpackBytes is the memory there should be for each batch that is decompressed: that may make 64 MiB of a small one.
const unpackBytes = 256 << 20

// partitionBytes is what a partition takes that nobody writes to, with what the collector leaves lying about: 100,000 took 350 MB.
const partitionBytes = 4 << 10

// requestsEach is the memory there should be for each request that one connection may have queued.
const requestsEach = 4 << 20

// newMemoryBudget divides limit, which the process may not pass or the kernel ends it; 0: there is none.
func newMemoryBudget(c *config.Broker, limit int64) memoryBudget {
	dirs := int64(len(c.LogDirs))
	m := memoryBudget{
		slabs:  c.SlabBytes,
		dedupe: math.MaxInt64,
		output: maxOutputBytes,
		frame:  int64(c.SocketRequestMaxBytes),
		decode: decodeBudget,

		partitions: math.MaxInt,
	}
	if limit > 0 {
		m.slabs = min(m.slabs, min(max(limit/4, limit-restBytes), limit/2)/dirs)
		m.dedupe = limit / 8
		m.output = min(m.output, limit/16)
		m.queue = int(min(max(limit/requestsEach, 16), 1000)) // small answers are not counted
		m.frame = min(m.frame, limit/16)                      // while one arrives, it may be there twice
		m.decompressions = int(max(limit/unpackBytes, 1))
		m.decode = min(m.decode, limit/128)
		m.partitions = int(limit / 4 / partitionBytes)
	}
	// A batch stays charged here until it is written. With half of the slabs' budget, reading pauses before an append finds
	// no slab. One frame of the largest size must fit.
	m.input = max(m.slabs*dirs/2, m.frame)
	if limit > 0 {
		m.input = min(m.input, limit/8)
	}
	return m
}

// short says what is less than was configured, if anything is.
func (m *memoryBudget) short(c *config.Broker) []string {
	if m.slabs >= c.SlabBytes && m.frame >= int64(c.SocketRequestMaxBytes) {
		return nil
	}
	return []string{fmt.Sprintf("memory: log.slab.bytes is %d MiB, and the largest request %d MiB; MemoryMax in the unit, or the limit of the container",
		m.slabs>>20, m.frame>>20)}
}

// limitHeap has Go collect garbage before the process reaches limit, rather than when the heap has doubled. What is not Go's are
// the slabs, with what they may take beyond their budget, a file of each journal, stacks of threads, and what
// the kernel counts.
func (m *memoryBudget) limitHeap(limit int64, dirs int) {
	server.MaxFreeBufferBytes = min(server.MaxFreeBufferBytes, int(limit/32))
	others := (m.slabs/4*5+segment.LoadBytes(m.slabs))*int64(dirs) + limit/8
	debug.SetMemoryLimit(max(limit-others, limit/4))
}
