package defaults

import (
	"bufio"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"millrace/broker/meta"
	"millrace/tools/test/rig"
)

// Librdkafka runs the clients in a Python process. Its request time-out is socket.timeout.ms.
var Librdkafka = Library{Name: "librdkafka", RequestTimeout: time.Minute, run: runLibrdkafka}

//go:embed clients.py
var clientsScript string

// event is a line of the script's output.
type event struct {
	Kind      string `json:"kind"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Value     string `json:"value"`
	ID        string `json:"id"`
}

// Python returns the path of the interpreter that has confluent-kafka.
func Python() (string, error) {
	dir, _ := rig.ClientsDir() // the check below fails too
	path := filepath.Join(dir, "python/bin/python")
	if _, err := os.Stat(path); err != nil {
		return "", fmt.Errorf("librdkafka is not installed; run tools/test/clients/install.sh: %w", err)
	}
	return path, nil
}

func runLibrdkafka(ctx context.Context, w *Workload) error {
	python, err := Python()
	if err != nil {
		return err
	}
	connection := map[string]string{"bootstrap.servers": w.bootstrap}
	if w.options.NoRebootstrap {
		connection["metadata.recovery.strategy"] = "none"
	}
	if o := w.options; o.TrustStore != "" {
		connection["security.protocol"], connection["ssl.ca.location"] = "ssl", o.TrustStore
		connection["ssl.certificate.location"], connection["ssl.key.location"] = o.KeyStore, o.KeyStore
	}
	settings, err := json.Marshal(map[string]any{
		"connection": connection, "partitions": w.options.Partitions, "consumer_protocol": w.options.ConsumerProtocol,
		"events": w.names.events(), "transfers": w.names.transfers(), "quiet": w.names.quiet(),
		"group": w.names.group(), "transactional_ids": w.names.transactionalIDs(), "abort_every": abortEvery,
		"produce_interval": produceInterval.Seconds(), "transaction_interval": transactionInterval.Seconds(), "commit_interval": commitInterval.Seconds(),
	})
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, python, "-c", clientsScript, string(settings))
	cmd.Stderr, cmd.SysProcAttr = w.options.Log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	output, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	for lines := bufio.NewScanner(output); lines.Scan(); {
		w.seen.findings.Fail(w.seen.record(lines.Bytes()))
	}
	err = cmd.Wait()
	if ctx.Err() != nil {
		return nil
	}
	return errors.Join(fmt.Errorf("the librdkafka clients have exited; see %s", w.options.Log.Name()), err)
}

// record adds a line of the script's output.
func (o *observations) record(line []byte) error {
	var e event
	if err := json.Unmarshal(line, &e); err != nil {
		return fmt.Errorf("librdkafka's event %q: %w", line, err)
	}
	switch e.Kind {
	case "stored":
		o.stored(meta.TopicPartition{Topic: e.Topic, Partition: e.Partition}, e.Offset, e.Value)
	case "received":
		o.received(meta.TopicPartition{Topic: e.Topic, Partition: e.Partition}, e.Offset, e.Value)
	case "committing":
		o.committing(e.Value)
	case "committed":
		o.committed(e.ID, e.Value)
	case "offsets committed":
		o.offsetsCommitted()
	case "error":
		o.clientError(e.Value)
	default:
		return fmt.Errorf("librdkafka's event %q is unknown", line)
	}
	return nil
}
