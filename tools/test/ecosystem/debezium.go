package ecosystem

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

// testDebezium captures a PostgreSQL table: first a snapshot, then inserts, updates and deletes.
func testDebezium(ctx context.Context, e *environment) (err error) {
	db, err := e.startPostgres(ctx)
	if err != nil {
		return err
	}
	err = db.execute(ctx, `CREATE TABLE items (id int PRIMARY KEY, name text);
		INSERT INTO items SELECT i, 'old' FROM generate_series(1, 100) i`)
	if err != nil {
		return err
	}
	out, err := e.cluster.readOutput("shop.public.items")
	if err != nil {
		return err
	}
	out.format = formatChange

	w, err := e.startWorker(
		"key.converter=org.apache.kafka.connect.json.JsonConverter", "key.converter.schemas.enable=false",
		"value.converter=org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable=false",
	)
	if err != nil {
		return err
	}
	// A killed server would leave its shared memory behind. A clean shutdown waits for the worker's connections to close.
	defer func() { err = errors.Join(err, w.Kill(), db.Stop(ctx)) }()
	err = w.runConnector(ctx, "shop", map[string]string{
		"connector.class":   "io.debezium.connector.postgresql.PostgresConnector",
		"plugin.name":       "pgoutput",
		"database.hostname": db.host,
		"database.port":     db.port,
		"database.user":     "postgres",
		"database.dbname":   "postgres",
		"topic.prefix":      "shop",

		"topic.creation.default.partitions":         fmt.Sprint(partitions),
		"topic.creation.default.replication.factor": "3",
	})
	if err != nil {
		return err
	}

	var want []string
	expectChange := func(first, last int, change string) {
		for id := first; id <= last; id++ {
			want = append(want, fmt.Sprintf(`{"id":%d} %s`, id, change))
		}
	}
	expectChange(1, 100, `r "old"`)
	if err := out.expect(ctx, want); err != nil {
		return err
	}
	err = db.execute(ctx, `INSERT INTO items SELECT i, 'new' FROM generate_series(101, 200) i;
		UPDATE items SET name = 'changed' WHERE id BETWEEN 51 AND 150;
		DELETE FROM items WHERE id <= 20`)
	if err != nil {
		return err
	}
	expectChange(101, 200, `c "new"`)
	expectChange(51, 150, `u "changed"`)
	expectChange(1, 20, `d ""`)
	expectChange(1, 20, "tombstone")
	return errors.Join(out.expect(ctx, want), w.checkTask(ctx, "shop"))
}

// formatChange returns a change event's key, its operation and the row's new name.
func formatChange(r *kgo.Record) string {
	if r.Value == nil {
		return string(r.Key) + " tombstone"
	}
	var event struct {
		Op    string
		After struct{ Name string }
	}
	if err := json.Unmarshal(r.Value, &event); err != nil {
		return keyAndValue(r)
	}
	return fmt.Sprintf("%s %s %q", r.Key, event.Op, event.After.Name)
}
