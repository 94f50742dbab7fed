package ordering

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/tools/test/rig"
)

// clients are the names that the workers' programs write to the journal.
var clients = []string{"java", "confluent-kafka"}

// startWorkers starts one process for each client, with a thread and a share consumer for each worker.
func (t *trial) startWorkers(dir, journal string) error {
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
		command := append(programs[i], t.cluster.Bootstrap(), topic, group, strconv.Itoa(workersPerClient), journal)
		p := rig.NewProcess(client, filepath.Join(dir, client+".log"), command...)
		if err := p.Start(); err != nil {
			return err
		}
		t.workers = append(t.workers, p)
	}
	return nil
}

// awaitMembers waits until all workers have joined. A JVM starts slowly if it competes with jobs for the processors.
func (t *trial) awaitMembers(ctx context.Context) error {
	return rig.WithAdmin(t.cluster.Bootstrap(), func(adm *kadm.Client) error {
		return rig.Eventually(ctx, t, func(ctx context.Context) error {
			groups, err := adm.DescribeShareGroups(ctx, group)
			if n := len(groups[group].Members); err == nil && n < len(clients)*workersPerClient {
				err = fmt.Errorf("only %d workers have joined", n)
			}
			return errors.Join(err, rig.Sleep(ctx, 200*time.Millisecond))
		})
	})
}
