package status

import (
	"fmt"
	"os"
	"syscall"
	"time"

	"millrace/broker/base/process"
	"millrace/net/server"
	"millrace/net/wait"
	"millrace/net/wire"
	"millrace/segment"
)

// processUsage returns the CPU time that this process has used, and its resident memory. What cannot be read is 0.
func processUsage() (cpu time.Duration, rssBytes int64) {
	var usage syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &usage) == nil {
		cpu = time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	var mapped, resident int64
	_, _ = fmt.Sscan(process.ReadFile("/proc/self/statm"), &mapped, &resident)
	return cpu, resident * int64(os.Getpagesize())
}

// ReadCounters returns the current counters of a server and of the log dirs. It does not block.
func ReadCounters(srv *server.Server, dirs []*segment.Dir) Counters {
	network := srv.Stats()
	c := Counters{Requests: network.Requests, Connections: network.Connections}
	for _, n := range srv.Errors() {
		c.Errors += n
	}
	for key, d := range srv.Durations() {
		if key == wire.KeyProduce {
			c.Produce.Total = d
		}
		break // Produce has the first key
	}
	for key, d := range srv.Phases() {
		api := &c.Produce
		if key.APIKey == wire.KeyFetch {
			api = &c.Fetch
		}
		phases := [...]*wait.Histogram{
			server.PhaseQueue: &api.Queue, server.PhaseDisk: &api.Disk, server.PhaseReplication: &api.Replication, server.PhaseSend: &api.Send,
		}
		*phases[key.Phase] = d
	}
	for _, d := range dirs {
		c.CacheBytes += d.CachedBytes()
		s := d.Stats()
		c.Disks = append(c.Disks, DiskCounters{
			WrittenBytes: s.WrittenBytes.Load(), WriterBusy: time.Duration(s.BusyNs.Load()), Writes: s.WriteLatency(),
		})
	}
	return c
}
