package conformance

import (
	"fmt"
	"net"
	"slices"
	"strconv"

	"millrace/tools/test/rig"
)

// launcherSettings are the settings that the launcher writes to Kafka's server.properties. Millrace gets them too,
// because DescribeConfigs reports a different source for an explicit setting than for an equal default.
var launcherSettings = []string{
	"group.initial.rebalance.delay.ms=0", "num.partitions=1", "default.replication.factor=1",
	"min.insync.replicas=1", "log.retention.hours=168", "log.segment.bytes=1073741824", "socket.request.max.bytes=104857600",
}

// prepareMillrace prepares the program under test on empty directories. A single node gets the settings of Kafka's launcher.
func prepareMillrace(program, dir string, nodes int, extra []string) (*rig.Cluster, error) {
	settings := launcherSettings
	if nodes > 1 {
		settings = []string{"group.initial.rebalance.delay.ms=0"}
	}
	return rig.NewCluster(program, dir, nodes, slices.Concat(settings, extra))
}

// freePort returns a loopback port p such that p and p+gap are both free.
func freePort(gap int) (int, error) {
	for range 50 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return 0, err
		}
		port := l.Addr().(*net.TCPAddr).Port
		second, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port+gap)))
		l.Close()
		if err == nil {
			second.Close()
			return port, nil
		}
	}
	return 0, fmt.Errorf("no two free ports %d apart", gap)
}
