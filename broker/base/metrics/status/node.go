package status

import (
	"cmp"
	"time"
)

const (
	// Interval is the time between two samples. All nodes take them at the same multiples of it.
	Interval = 2 * time.Second
	// LagInterval is the time between two points of a group's lag history.
	LagInterval = 10 * time.Second
	// Retention is how far the history goes back.
	Retention = time.Hour
)

// Query says how much history is wanted. The zero Query asks for the latest sample only.
type Query struct {
	History time.Duration `json:"history"`
	// Step, if above Interval, merges the samples of each step into one, which has their means and their highest 99th percentiles.
	Step time.Duration `json:"step"`
	// Group, if not empty, selects one group. Otherwise only the first 20 groups of each node have their history.
	Group string `json:"group,omitempty"`
}

// Node is the status of one broker.
type Node struct {
	ID      int32  `json:"id"`
	Address string `json:"address"` // of the listener that was asked
	// Error says why the broker has reported nothing. All fields below are then empty.
	Error string `json:"error,omitempty"`

	Process
	Now     Sample   `json:"now"`
	History []Sample `json:"history,omitempty"` // the oldest first
	Disks   []Disk   `json:"disks,omitempty"`
	Topics  []Topic  `json:"topics,omitempty"` // the busiest now, the busiest first
	Groups  []Group  `json:"groups,omitempty"` // those with most lag that the node coordinates, the highest first
}

// Process describes the running program.
type Process struct {
	Version       string `json:"version,omitempty"`
	UptimeSeconds int64  `json:"uptime_seconds"`
	Cores         int    `json:"cores"`
	// CPULimit is Cores, or the quota of a cgroup if that is less. Version 1.0 reports neither it nor the next two.
	CPULimit float64       `json:"cpu_limit_cores,omitempty"`
	CPUWait  time.Duration `json:"cpu_wait_ns,omitempty"` // see process.CPUWait
	Engine   string        `json:"engine,omitempty"`
	// HTTPURL is the root of the HTTP port as it is bound, so its host may be unspecified. It is empty without that port.
	HTTPURL string `json:"http_url,omitempty"`
}

// UsableCores returns the number of cores that the node may keep busy.
func (p Process) UsableCores() float64 { return cmp.Or(p.CPULimit, float64(p.Cores), 1) }

// Sample describes the interval that ends at Time.
type Sample struct {
	Time int64 `json:"time"` // Unix seconds

	BytesIn   float64 `json:"bytes_in_per_second"`  // from producers, without replication
	BytesOut  float64 `json:"bytes_out_per_second"` // to consumers
	RecordsIn float64 `json:"records_in_per_second"`
	Requests  float64 `json:"requests_per_second"`
	Errors    float64 `json:"errors_per_second"`

	Produce Latency `json:"produce"`
	Fetch   Latency `json:"fetch"` // without the wait for new records; its percentiles are those of the slowest phase
	// FlushP99 is the 99th percentile of the disk writes of the slowest log dir.
	FlushP99 float64 `json:"flush_p99_ms"`
	// WriterBusy is the share of the time in which the busiest writer of a log dir was not asleep.
	WriterBusy float64 `json:"writer_busy"`

	Connections int64   `json:"connections"`
	CPU         float64 `json:"cpu_cores"` // 1 is one busy core
	RSSBytes    int64   `json:"rss_bytes"`
	CacheBytes  int64   `json:"cache_bytes"` // the part of RSSBytes that keeps records for consumers that are behind
}

// Latency describes the requests of one API, in milliseconds. The percentiles are estimated from buckets whose bounds double.
type Latency struct {
	Requests float64 `json:"requests_per_second"`
	P50      float64 `json:"p50_ms"`
	P99      float64 `json:"p99_ms"`

	// The mean time that a request spent in each phase.
	Queue       float64 `json:"queue_ms"`
	Disk        float64 `json:"disk_ms"`
	Replication float64 `json:"replication_ms"`
	Send        float64 `json:"send_ms"`
}

// Disk is the current state of a log dir.
type Disk struct {
	Path       string  `json:"path"`
	State      string  `json:"state"` // online, stalled or offline
	TotalBytes int64   `json:"total_bytes"`
	FreeBytes  int64   `json:"free_bytes"`
	Written    float64 `json:"written_bytes_per_second"`
	Writes     float64 `json:"writes_per_second"`
	FlushP50   float64 `json:"flush_p50_ms"`
	FlushP99   float64 `json:"flush_p99_ms"`
	WriterBusy float64 `json:"writer_busy"` // the share of the time in which its writer was not asleep
}

// Topic is the current traffic of a topic.
type Topic struct {
	Name      string  `json:"name"`
	BytesIn   float64 `json:"bytes_in_per_second"`
	BytesOut  float64 `json:"bytes_out_per_second"`
	RecordsIn float64 `json:"records_in_per_second"`
}

// Group is the lag of a group, in records over all its partitions.
type Group struct {
	Name    string     `json:"name"`
	Lag     int64      `json:"lag"`
	History []LagPoint `json:"history,omitempty"` // the oldest first
}

// LagPoint is the lag of a group at one time.
type LagPoint struct {
	Time int64 `json:"time"` // Unix seconds
	Lag  int64 `json:"lag"`
}
