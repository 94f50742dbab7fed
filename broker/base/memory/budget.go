package memory

import (
	"fmt"
	"math"
	"runtime/debug"

	"millrace/broker/base/config"
	"millrace/broker/base/cost"
	"millrace/broker/base/decompress"
	"millrace/net/call"
	"millrace/net/server"
	"millrace/replication"
	"millrace/replication/stream"
	"millrace/segment/slab"
)

// Budget divides the process's memory among the broker's components. Sizes are in bytes. Configured sizes apply
// unless the memory limit is too small for them.
type Budget struct {
	Slabs        int64 // log.slab.bytes of each log dir
	Cache        int64 // log.cache.bytes, for all log dirs; SizeCache adapts it to the available memory
	Dedupe       int64 // upper bound on log.cleaner.dedupe.buffer.size, which can change at run time
	Input        int64 // unanswered requests
	Output       int64 // unsent responses, excluding record data
	Queue        int   // queued requests per connection; 0 means the server's default
	Frame        int64 // the largest request
	Decompressed int   // the largest batch after decompression
	Waiting      int64 // the indexes of delayed messages
	Backlog      int64 // the summaries from which lag is counted
	Decode       int64 // the largest control request; large fetches have a budget of the same size
	Mirrors      int64 // responses from the sources of mirrors
	Tier         int64 // the cache of remote records, and again the objects that are being uploaded
	Schemas      int64 // the schema registry's state, and a quarter of that again for the cache of parsed schemas
	Gateway      int64 // requests of HTTP callers, and again the responses to them

	// These are 0 without a memory limit.
	Connections int64 // client connections, apart from their requests and responses
	Sockets     int64 // the kernel's queues of client connections
	replication int64 // frames from and for other brokers, and repairs
	calls       int64 // requests between brokers, and their responses
	MetadataLog int64 // entries of the metadata log that are kept in memory

	Requests *cost.Budget // decoded control requests and their responses

	State      StateBudget
	Partitions int // maximum number of partitions
}

// decodeBudget is the size of the largest request other than Produce. Package cost bounds what such requests turn into.
const decodeBudget = 8 << 20

// maxOutputBytes bounds the memory of unsent responses, excluding record data. Clients that read promptly use little of
// it.
const maxOutputBytes = 128 << 20

// nonSlabBytes is enough memory for everything except the slabs.
const nonSlabBytes = 1 << 30

// partitionBytes is the memory of an idle partition, including garbage collector overhead: 100,000 partitions took 350
// MB.
const partitionBytes = 4 << 10

// bytesPerQueuedRequest is the memory required for each request that one connection may queue.
const bytesPerQueuedRequest = 4 << 20

// Bounds of memoryBudget.Gateway. The smaller one has room for the largest body of an HTTP request.
const (
	minGatewayBytes = 10 << 20
	maxGatewayBytes = 32 << 20
)

// maxMetadataLogBytes is four times the default distance between two snapshots of the metadata.
const maxMetadataLogBytes = 80 << 20

// NewBudget divides limit, the size at which the kernel kills the process. 0 means no limit.
func NewBudget(c *config.Broker, limit int64) Budget {
	dirs := int64(len(c.LogDirs))
	m := Budget{
		Slabs:  c.SlabBytes,
		Cache:  max(c.CacheBytes, 0),
		Dedupe: math.MaxInt64,
		Output: maxOutputBytes,
		Frame:  int64(c.SocketRequestMaxBytes),
		Decode: decodeBudget,

		Requests:   cost.NewBudget(limit),
		State:      newStateBudget(c, limit),
		Gateway:    maxGatewayBytes,
		Partitions: math.MaxInt,

		Decompressed: decompress.MaxBatchBytes(limit),
		Waiting:      1 << 30,
		Backlog:      64 << 20,
		Mirrors:      256 << 20,
		Tier:         256 << 20,
		Schemas:      512 << 20,
	}
	if limit > 0 {
		m.Slabs = min(m.Slabs, max(min(max(limit/6, limit-nonSlabBytes), limit/2)/dirs, 2*slab.ChunkSize))
		m.Cache = cacheBytes(c.CacheBytes, limit, m.Slabs)
		m.Dedupe = limit / 16
		m.Output = min(m.Output, limit/16)
		m.Queue = int(min(max(limit/bytesPerQueuedRequest, 16), 1000)) // small responses are not in the output budget
		m.Frame = min(m.Frame, limit/16)                               // a growing frame may briefly exist twice
		m.Waiting = limit / 32
		m.Backlog = min(m.Backlog, limit/128)
		m.Mirrors = min(m.Mirrors, limit/32)
		m.Tier = min(m.Tier, limit/24)
		m.Schemas = min(m.Schemas, limit/16)
		m.Decode = min(m.Decode, limit/128)
		m.Connections = limit / 8
		m.Sockets = limit / 8
		m.replication = limit / 16
		m.calls = limit / 32
		m.Gateway = min(m.Gateway, max(limit/64, minGatewayBytes))
		m.MetadataLog = min(limit/32, maxMetadataLogBytes)
		m.Partitions = int(limit / 4 / partitionBytes)
	}
	// A batch counts against the input budget until it is written. At half of the slab budget, reading pauses before
	// appends run out of slabs. The largest frame must still fit.
	m.Input = max(m.Slabs*dirs/2, m.Frame)
	if limit > 0 {
		m.Input = min(m.Input, limit/8)
	}
	return m
}

// maxDefaultCacheBytes bounds the default size of the cache, each 2 MiB of which may need one of the process's memory maps.
const maxDefaultCacheBytes = 32 << 30

// cacheBytes sizes the cache from the memory that the heap and the slabs of one log dir usually leave unused. A configured size is
// reduced to three quarters of that. Further log dirs do not lower the size, because they may be idle. If they do use their slabs
// and memory gets short, SizeCache shrinks the cache.
func cacheBytes(configured, limit, slabs int64) int64 {
	spare := max(limit-max(nonSlabBytes, slabs+nonSlabBytes*3/4), 0)
	if configured < 0 {
		return min(spare/2, maxDefaultCacheBytes)
	}
	return min(configured, spare/4*3)
}

// ForReplication divides the memory of replication. otherBrokers returns the current number of other brokers.
func (m *Budget) ForReplication(dirs int, otherBrokers func() int) replication.Memory {
	return replication.Memory{
		Streams: stream.Memory{ReceivedPerDir: m.replication / 2 / int64(dirs), Leaders: otherBrokers, Compressed: m.replication / 4},
		Repairs: m.replication / 4,
	}
}

// CallWindow divides the memory of calls. For each other broker there are two queues, and the requests in progress.
func (m *Budget) CallWindow(otherBrokers func() int) call.Window {
	if m.calls == 0 {
		return nil
	}
	return func() int64 { return m.calls / 3 / int64(otherBrokers()) }
}

// DescribeCache tells an operator how much the resident memory may grow by the cache.
func (m *Budget) DescribeCache() string {
	if m.Cache == 0 {
		return "none; consumers that are behind read the disk (log.cache.bytes)"
	}
	return fmt.Sprintf("up to %d MiB of resident memory for consumers that are behind (log.cache.bytes)", m.Cache>>20)
}

// programBytes is the resident part of the executable, which Go's memory limit does not count.
const programBytes = 40 << 20

// LimitHeap sets Go's soft memory limit, so that garbage is collected before the process reaches limit and not only
// when the heap has doubled. It leaves space for memory outside the Go heap: slabs and their overdraft, the part of
// the cache that readers hold, the executable, thread stacks and kernel memory. It also bounds the free request buffers.
//
// Both settings belong to the process. So the program calls LimitHeap before it starts its node, and the node never does.
func LimitHeap(c *config.Broker, limit int64) {
	m, dirs := NewBudget(c, limit), len(c.LogDirs)
	server.MaxFreeBufferBytes = min(server.MaxFreeBufferBytes, int(limit/32))
	others := m.Slabs/4*5*int64(dirs) + slab.LendableBytes(m.Cache) + programBytes + limit/8
	debug.SetMemoryLimit(max(limit-others, limit/4))
}

// ForConfigs returns the memory for the configs of topics and groups: a quarter of that for partitions, and at most limit.
func (m *Budget) ForConfigs(limit int) int {
	const perPartition = partitionBytes / 4
	return min(m.Partitions, limit/perPartition) * perPartition
}
