package ordering

import (
	"path/filepath"
	"strconv"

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
			"-cp", filepath.Join(cache, "kafka-lib", "*"), "tools/test/ordering/Workers.java",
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
