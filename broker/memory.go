package broker

import (
	"fmt"
	"math"
	"runtime/debug"

	"millrace/broker/config"
	"millrace/broker/decompress"
	"millrace/broker/dispatch/cost"
	"millrace/net/call"
	"millrace/net/server"
	"millrace/replication"
	"millrace/replication/stream"
	"millrace/segment"
)

// memoryBudget divides the process's memory among the broker's components. Sizes are in bytes. Configured sizes apply
// unless the memory limit is too small for them.
type memoryBudget struct {
	slabs        int64 // log.slab.bytes of each log dir
	dedupe       int64 // upper bound on log.cleaner.dedupe.buffer.size, which can change at run time
	input        int64 // unanswered requests
	output       int64 // unsent responses, excluding record data
	queue        int   // queued requests per connection; 0 means the server's default
	frame        int64 // the largest request
	decompressed int   // the largest batch after decompression
	waiting      int64 // the indexes of delayed messages
	decode       int64 // the largest control request; large fetches have a budget of the same size
	gateway      int64 // requests of HTTP callers, and again the responses to them

	// These are 0 without a memory limit.
	connections int64 // client connections, apart from their requests and responses
	sockets     int64 // the kernel's queues of client connections
	replication int64 // frames from and for other brokers, and repairs
	calls       int64 // requests between brokers, and their responses
	metadataLog int64 // entries of the metadata log that are kept in memory

	requests *cost.Budget // decoded control requests and their responses

	state      stateBudget
	partitions int // maximum number of partitions
}

// nonSlabBytes is enough memory for everything except the slabs.
const nonSlabBytes = 1 << 30

// partitionBytes is the memory of an idle partition, including garbage collector overhead: 100,000 partitions took 350
// MB.
const partitionBytes = 4 << 10

// bytesPerQueuedRequest is the memory required for each request that one connection may queue.
const bytesPerQueuedRequest = 4 << 20

// Bounds of memoryBudget.gateway. The smaller one has room for the largest body of an HTTP request.
const (
	minGatewayBytes = 10 << 20
	maxGatewayBytes = 32 << 20
)

// maxMetadataLogBytes is four times the default distance between two snapshots of the metadata.
const maxMetadataLogBytes = 80 << 20

// newMemoryBudget divides limit, the size at which the kernel kills the process. 0 means no limit.
func newMemoryBudget(c *config.Broker, limit int64) memoryBudget {
	dirs := int64(len(c.LogDirs))
	m := memoryBudget{
		slabs:  c.SlabBytes,
		dedupe: math.MaxInt64,
		output: maxOutputBytes,
		frame:  int64(c.SocketRequestMaxBytes),
		decode: decodeBudget,

		requests:   cost.NewBudget(limit),
		state:      newStateBudget(c, limit),
		gateway:    maxGatewayBytes,
		partitions: math.MaxInt,

		decompressed: decompress.MaxBatchBytes(limit),
		waiting:      1 << 30,
	}
	if limit > 0 {
		m.slabs = min(m.slabs, min(max(limit/6, limit-nonSlabBytes), limit/2)/dirs)
		m.dedupe = limit / 16
		m.output = min(m.output, limit/16)
		m.queue = int(min(max(limit/bytesPerQueuedRequest, 16), 1000)) // small responses are not in the output budget
		m.frame = min(m.frame, limit/16)                               // a growing frame may briefly exist twice
		m.waiting = limit / 32
		m.decode = min(m.decode, limit/128)
		m.connections = limit / 8
		m.sockets = limit / 8
		m.replication = limit / 16
		m.calls = limit / 32
		m.gateway = min(m.gateway, max(limit/64, minGatewayBytes))
		m.metadataLog = min(limit/32, maxMetadataLogBytes)
		m.partitions = int(limit / 4 / partitionBytes)
	}
	// A batch counts against the input budget until it is written. At half of the slab budget, reading pauses before
	// appends run out of slabs. The largest frame must still fit.
	m.input = max(m.slabs*dirs/2, m.frame)
	if limit > 0 {
		m.input = min(m.input, limit/8)
	}
	return m
}

// forReplication divides the memory of replication. otherBrokers returns the current number of other brokers.
func (m *memoryBudget) forReplication(dirs int, otherBrokers func() int) replication.Memory {
	return replication.Memory{
		Streams: stream.Memory{ReceivedPerDir: m.replication / 2 / int64(dirs), Leaders: otherBrokers, Compressed: m.replication / 4},
		Repairs: m.replication / 4,
	}
}

// callWindow divides the memory of calls. For each other broker there are two queues, and the requests in progress.
func (m *memoryBudget) callWindow(otherBrokers func() int) call.Window {
	if m.calls == 0 {
		return nil
	}
	return func() int64 { return m.calls / 3 / int64(otherBrokers()) }
}

// warnings describes the settings that were reduced to fit the memory limit.
func (m *memoryBudget) warnings(c *config.Broker) []string {
	if m.slabs >= c.SlabBytes && m.frame >= int64(c.SocketRequestMaxBytes) {
		return nil
	}
	return []string{fmt.Sprintf("memory: log.slab.bytes is limited to %d MiB and the request size to %d MiB; "+
		"raise MemoryMax in the systemd unit, or the container's memory limit",
		m.slabs>>20, m.frame>>20)}
}

// programBytes is the resident part of the executable, which Go's memory limit does not count.
const programBytes = 24 << 20

// limitHeap sets Go's soft memory limit, so that garbage is collected before the process reaches limit and not only
// when the heap has doubled. It leaves space for memory outside the Go heap: slabs and their overdraft, one file of
// each journal, the executable, thread stacks and kernel memory.
func (m *memoryBudget) limitHeap(limit int64, dirs int) {
	server.MaxFreeBufferBytes = min(server.MaxFreeBufferBytes, int(limit/32))
	others := (m.slabs/4*5+segment.LoadBytes(m.slabs))*int64(dirs) + programBytes + limit/8
	debug.SetMemoryLimit(max(limit-others, limit/4))
}
