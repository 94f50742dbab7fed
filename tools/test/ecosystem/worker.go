package ecosystem

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"

	"millrace/bench/load/launch"
	"millrace/tools/test/rig"
)

// workerSettings apply to every Kafka Connect worker, including those inside MirrorMaker.
var workerSettings = []string{
	"plugin.discovery=service_load", // scanning all classes takes many seconds
	"offset.storage.partitions=3",
	"status.storage.partitions=1",
	"scheduled.rebalance.max.delay.ms=0", // the default waits five minutes for a killed worker to return
}

// A worker is a Kafka Connect worker in distributed mode.
type worker struct {
	*launch.Process
	env  *environment
	rest string // HOST:PORT
}

// startWorker starts a worker with additional KEY=VALUE settings. It does not wait for the worker to serve.
func (e *environment) startWorker(settings ...string) (w *worker, err error) {
	w = &worker{env: e}
	if err := rig.FindPorts(&w.rest); err != nil {
		return nil, err
	}
	w.Process, err = e.startWithProperties("connect", "org.apache.kafka.connect.cli.ConnectDistributed", slices.Concat(settings, workerSettings, []string{
		"bootstrap.servers=" + e.cluster.Bootstrap(),
		"listeners=http://" + w.rest,
		"group.id=connect",
		"config.storage.topic=connect-configs",
		"offset.storage.topic=connect-offsets",
		"status.storage.topic=connect-status",
	}))
	return w, err
}

// startWithProperties starts a main class whose argument is a file with the settings.
func (e *environment) startWithProperties(name, class string, settings []string) (*launch.Process, error) {
	file := e.path(name + ".properties")
	if err := os.WriteFile(file, []byte(strings.Join(settings, "\n")+"\n"), 0o644); err != nil {
		return nil, err
	}
	return e.start(name, e.java(class, file)...)
}

// runConnector creates a connector and waits until it has a running task.
func (w *worker) runConnector(ctx context.Context, name string, config map[string]string) error {
	body, err := json.Marshal(config)
	if err != nil {
		return err
	}
	err = w.env.await(ctx, "the worker to accept the connector", func(ctx context.Context) error {
		_, err := w.request(ctx, http.MethodPut, name+"/config", body)
		return err
	})
	if err != nil {
		return err
	}
	return w.env.await(ctx, "the connector's task", func(ctx context.Context) error { return w.checkTask(ctx, name) })
}

// checkTask returns an error unless the connector's only task is running. The error has a failed task's stack trace.
func (w *worker) checkTask(ctx context.Context, name string) error {
	body, err := w.request(ctx, http.MethodGet, name+"/tasks/0/status", nil)
	if err != nil {
		return err
	}
	var task struct{ State, Trace string }
	if err := json.Unmarshal(body, &task); err != nil || task.State != "RUNNING" {
		return errors.Join(err, fmt.Errorf("the task is in state %s %s", task.State, task.Trace))
	}
	return nil
}

func (w *worker) request(ctx context.Context, method, path string, body []byte) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+w.rest+"/connectors/"+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode >= 300 {
		err = fmt.Errorf("%s %s: %s: %s", method, req.URL, resp.Status, answer)
	}
	return answer, err
}
