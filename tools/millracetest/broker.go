package millracetest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker"
	"millrace/broker/feature/schema/schemaconfig"
	"millrace/broker/feature/schema/schemas"
)

// Options describes a broker. The zero value is a broker without topics, which creates them when clients ask it to.
type Options struct {
	// Configs are broker configs, such as "auto.create.topics.enable". Those for addresses and directories cannot be set.
	Configs map[string]string
	// Topics are created before Start returns.
	Topics []Topic
	// Registry turns on the schema registry.
	Registry bool
}

// Topic describes a topic to create.
type Topic struct {
	Name       string
	Partitions int               // 0 means the broker config num.partitions, which is 1 by default
	Configs    map[string]string // topic configs, such as "cleanup.policy"
}

// Broker is a single Millrace node in the test's process.
type Broker struct {
	t                 testing.TB
	addr, registryURL string
	configs           map[string]string
	log               *testLog
	node              *broker.Broker // nil while the broker is stopped
}

// defaults make a broker small, and let a group begin at once.
var defaults = map[string]string{
	"log.cache.bytes":                              "0",
	"log.slab.bytes":                               "32MiB",
	"log.journal.file.bytes":                       "4MiB",
	"group.initial.rebalance.delay.ms":             "0",
	"group.streams.initial.rebalance.delay.ms":     "0",
	"offsets.topic.num.partitions":                 "1",
	"transaction.state.log.num.partitions":         "1",
	"share.coordinator.state.topic.num.partitions": "1",
}

// reserved lists the configs that Start chooses.
var reserved = []string{"listeners", "advertised.listeners", "http.listen", schemaconfig.RegistryListener, "log.dir", "log.dirs",
	"metadata.log.dir"}

// timeout bounds each step. It is long, so that a busy machine fails no test.
const timeout = time.Minute

// Start starts a broker, and returns when it serves clients. Any error fails the test.
func Start(t testing.TB, o Options) *Broker {
	t.Helper()
	for _, name := range reserved {
		if _, ok := o.Configs[name]; ok {
			t.Fatalf("millracetest: the config %s cannot be set, because Start chooses the addresses and directories", name)
		}
	}
	for name := range o.Configs {
		if err := broker.Configs().CheckName(name); err != nil {
			t.Fatalf("millracetest: %v", err)
		}
	}
	b := &Broker{t: t, configs: maps.Clone(defaults), log: &testLog{t: t}}
	maps.Copy(b.configs, o.Configs)
	b.configs["log.dirs"] = tempDir(t)
	// On a loopback address of its own, no other broker or client takes the ports while this broker is stopped.
	anyPort := fmt.Sprintf("127.%d.%d.%d:0", 1+rand.IntN(254), rand.IntN(256), 1+rand.IntN(254))
	b.configs["listeners"], b.configs["http.listen"] = "PLAINTEXT://"+anyPort, ""
	if o.Registry {
		b.configs[schemaconfig.RegistryListener] = anyPort
	}
	t.Cleanup(b.log.detach)
	t.Cleanup(b.Stop)
	b.Restart()

	report := b.node.Report()
	b.addr, b.registryURL = strings.TrimPrefix(report.Listeners[0], "PLAINTEXT://"), report.Ports[schemas.Port]
	b.configs["listeners"], b.configs[schemaconfig.RegistryListener] = report.Listeners[0], strings.TrimPrefix(b.registryURL, "http://")
	if err := b.createTopics(o.Topics); err != nil {
		t.Fatalf("millracetest: %v", err)
	}
	return b
}

// tempDir is like t.TempDir, whose path has the name of the test. A comma in that would divide the list of log dirs.
func tempDir(t testing.TB) string {
	t.Helper()
	if strings.Contains(os.TempDir(), ",") {
		t.Fatal("millracetest: TMPDIR must have no comma")
	}
	dir, err := os.MkdirTemp("", "millracetest")
	if err != nil {
		t.Fatalf("millracetest: %v", err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// Addr returns the HOST:PORT for Kafka clients. It never changes.
func (b *Broker) Addr() string { return b.addr }

// RegistryURL returns the URL of the schema registry, or "" without Options.Registry. It never changes.
func (b *Broker) RegistryURL() string { return b.registryURL }

// Stop shuts the broker down cleanly, unless it is stopped. A test needs it only to see how its clients bear an outage.
func (b *Broker) Stop() {
	b.t.Helper()
	if b.node == nil {
		return
	}
	select {
	case err := <-b.node.Done():
		b.t.Errorf("millracetest: the broker has failed: %v", err)
	default:
	}
	const drain = 5 * time.Second // a client that reads no responses does not hold up the test for longer
	ctx, cancel := context.WithTimeout(context.Background(), drain)
	defer cancel()
	if err := b.node.Shutdown(ctx); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		b.t.Errorf("millracetest: stop the broker: %v", err)
	}
	b.node = nil
}

// Restart stops the broker if it is running, and starts it with the same data and addresses.
func (b *Broker) Restart() {
	b.t.Helper()
	b.Stop()
	cfg, _, err := broker.Configs().Load(b.configs)
	if err != nil {
		b.t.Fatalf("millracetest: %v", err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	level := new(slog.LevelVar)
	level.Set(slog.LevelWarn)
	log := slog.New(slog.NewTextHandler(b.log, &slog.HandlerOptions{Level: level}))
	if b.node, err = broker.Start(ctx, broker.Options{Config: cfg, Logger: log, LogLevel: level, Version: "test", Cores: 1}); err != nil {
		b.t.Fatalf("millracetest: start the broker: %v", err)
	}
}

func (b *Broker) createTopics(topics []Topic) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(b.addr))
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	for _, topic := range topics {
		configs := map[string]*string{}
		for name, value := range topic.Configs {
			configs[name] = &value
		}
		created, err := kadm.NewClient(client).CreateTopic(ctx, int32(cmp.Or(topic.Partitions, -1)), 1, configs, topic.Name)
		if err != nil {
			return fmt.Errorf("create the topic %s: %s", topic.Name, cmp.Or(created.ErrMessage, err.Error()))
		}
	}
	return nil
}
