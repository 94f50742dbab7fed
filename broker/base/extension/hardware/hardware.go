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

// RunCall runs the test on one broker. The test ends if the connection closes.
var RunCall = extension.Call[Query, Node]{
	Type: 113, Needs: extension.AlterCluster, AuditedAs: "SelfTest",
	Audit: func(x extension.Exchange[Query, Node]) *extension.Change {
		return &extension.Change{Type: "CLUSTER", Name: "kafka-cluster", Code: x.Code}
	},
}

// The times of a test.
const (
	Duration = 10 * time.Second // the usual and the longest
	Timeout  = 2 * Duration     // until a broker responds although a write hangs
)

// Query starts a test. All brokers must get the same one at the same time.
type Query struct {
	StartedMs int64         `json:"started_ms"`
	Duration  time.Duration `json:"duration_ns"`
}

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
