package ecosystem

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"
)

// testConnect copies a growing file to a topic with an exactly-once source connector. Each transaction holds lines and
// the position in the file, from which a restarted worker continues.
func testConnect(ctx context.Context, e *environment) error {
	if err := e.cluster.createTopics(ctx, "lines"); err != nil {
		return err
	}
	out, err := e.cluster.readOutput("lines")
	if err != nil {
		return err
	}
	out.format = func(r *kgo.Record) string { return string(r.Value) }
	file, err := os.Create(e.path("input.txt"))
	if err != nil {
		return err
	}
	defer file.Close()

	w, err := e.startWorker(
		"exactly.once.source.support=enabled",
		"key.converter=org.apache.kafka.connect.storage.StringConverter",
		"value.converter=org.apache.kafka.connect.storage.StringConverter",
	)
	if err != nil {
		return err
	}
	err = w.runConnector(ctx, "file", map[string]string{
		"connector.class":      "org.apache.kafka.connect.file.FileStreamSourceConnector",
		"file":                 file.Name(),
		"topic":                "lines",
		"exactly.once.support": "required",
		// The connector reads once a second, so a transaction stays open over several reads.
		"transaction.boundary":             "interval",
		"transaction.boundary.interval.ms": "2500",
	})
	if err != nil {
		return err
	}

	var want []string
	_, err = e.runWithKills(ctx, w.Process, out, func(step int) error {
		want = append(want, fmt.Sprint("line ", step))
		_, err := fmt.Fprintln(file, want[step])
		return err
	})
	if err == nil {
		err = out.expect(ctx, want)
	}
	return errors.Join(err, w.checkTask(ctx, "file"))
}
