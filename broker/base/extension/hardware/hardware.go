// Package hardware declares the requests of the self-test, which measures the disks of the brokers and the network between them.
//
// All brokers measure all their log dirs at the same time, and then all their links. Each rate is therefore a share of whatever is
// shared, such as a device, a machine or a switch, and rates can be added without knowing what that is.
package hardware

import (
	"time"

	"millrace/broker/base/extension"
)

// LastCall returns a broker's last result since its start, or the zero Node.
var LastCall = extension.Call[struct{}, Node]{Type: 114, Needs: extension.DescribeCluster}

// Node is the result of one broker.
type Node struct {
	ID        int32  `json:"node"`
	StartedMs int64  `json:"started_ms"` // Unix time on the client; it identifies the run
	Disks     []Disk `json:"disks"`
	Links     []Link `json:"links"`
}

// Disk has the durable writes to a log dir.
type Disk struct {
	Dir string `json:"dir"`
	Speed
}

// Link has the requests to another broker.
type Link struct {
	To int32 `json:"to"`
	Speed
}

// Speed has the throughput of large operations, and the latency of small ones without other load.
type Speed struct {
	BytesPerSecond float64       `json:"bytes_per_second"`
	Median         time.Duration `json:"median_ns"`
	P99            time.Duration `json:"p99_ns"`
}
