package conformance

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"

	"millrace/tools/test/rig"
)

// runningBroker is a broker that this command started.
type runningBroker struct {
	addr string
	stop func()
}

// startKafka starts one Kafka node by the launcher, which waits until it serves.
func startKafka(ctx context.Context, launcher, dir string) (*runningBroker, error) {
	port, err := freePort(100) // the controller listens 100 above
	if err != nil {
		return nil, err
	}
	start := exec.CommandContext(ctx, launcher, "start", "kafka", "--port", strconv.Itoa(port), "--dir", dir, "--fresh")
	start.Env = append(os.Environ(), "KAFKA_HEAP_OPTS=-Xmx512m")
	stop := func() { _ = exec.Command(launcher, "stop", "kafka", "--dir", dir).Run() }
	if out, err := start.CombinedOutput(); err != nil {
		stop()
		return nil, fmt.Errorf("start kafka: %w\n%s", err, out)
	}
	return &runningBroker{net.JoinHostPort("127.0.0.1", strconv.Itoa(port)), stop}, nil
}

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
