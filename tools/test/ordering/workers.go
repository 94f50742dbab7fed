package ordering

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/bench/load/launch"
	"millrace/tools/test/rig"
)

// clients are the names that the workers' programs write to the journal.
var clients = []string{"java", "confluent-kafka"}

// startWorkers starts one process for each client, with a thread and a share consumer for each worker.
func (w *Workload) startWorkers(ctx context.Context, bootstrap, dir, journal string) error {
	cache, err := rig.ClientsDir()
	if err != nil {
		return err
	}
	programs := [][]string{
		{
			"java", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dlog4j2.configurationFile=bench/peers/kafka/log4j2-tools.properties",
			"-cp", filepath.Join(cache, "java") + ":" + filepath.Join(cache, "kafka-lib", "*"), "OrderedWorkers",
		},
		{filepath.Join(cache, "python/bin/python"), "tools/test/ordering/workers.py"},
	}
	for i, client := range clients {
		command := append(programs[i], bootstrap, topic, group, strconv.Itoa(workersPerClient), journal)
		p := launch.NewProcess(client, filepath.Join(dir, client+".log"), command...)
		if err := p.Start(); err != nil {
			return err
		}
		w.workers = append(w.workers, p)
	}
	// No job is sent before all have joined, because a JVM starts slowly if it competes for the processors.
	return rig.EventuallyWithin(ctx, w.nodes, rig.Patience, 200*time.Millisecond, func(ctx context.Context) error {
		groups, err := kadm.NewClient(w.client).DescribeShareGroups(ctx, group)
		if n := len(groups[group].Members); err == nil && n < len(clients)*workersPerClient {
			err = errors.Join(fmt.Errorf("only %d workers have joined", n), w.Failures())
		}
		return err
	})
}
