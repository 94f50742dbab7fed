package matrix

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/test/rig"
)

// movedTopics end with batches of the broker's own. The restore of the last one has lost two objects, and so has empty batches.
var movedTopics = []string{"moved-promoted", "moved-failed-over", "moved-restored", "moved-partly"}

// moved lets all clients read topics that have moved to a second cluster. When they wait at the end, one more record follows.
func (m *matrix) moved(ctx context.Context) error {
	store := filepath.Join(m.dir, "moved-store")
	target, err := rig.NewCluster(m.Binary, filepath.Join(m.dir, "moved"), m.nodes, append(settings, "remote.storage.url=file://"+store))
	if err != nil {
		return err
	}
	defer target.Kill()
	copied := movedTopics[:2]
	err = errors.Join(os.Mkdir(store, 0o755), target.Start(ctx), m.createTopics(ctx, 1, copied...), m.send(ctx, "first", copied...))
	if err != nil {
		return err
	}
	source := m.brokers
	m.brokers = target.Bootstrap()
	defer func() { m.brokers = source }()
	if err := m.move(ctx, target, source, store); err != nil {
		return err
	}
	counts := map[string][]int64{}
	for _, name := range movedTopics {
		counts[name] = []int64{2}
	}
	var read atomic.Int64
	var sender sync.WaitGroup
	defer sender.Wait()
	sender.Go(func() {
		for began := time.Now(); read.Load() < int64(len(m.clients)*len(counts)) && time.Since(began) < programLimit/2; {
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(hiddenTailWait)
		_ = m.send(ctx, "last", movedTopics...) // the clients report a missing record
	})
	return rig.Together(m.clients, func(c client) error {
		got := map[string][]string{}
		err := m.consume(ctx, c, "moved-"+slug(c.name), counts, consumeOptions{fetchBytes: 1 << 20}, func(topic string, _ int32, s seen) {
			got[topic] = append(got[topic], s.value)
			read.Add(1)
		})
		for _, name := range movedTopics {
			if want := []string{text([]byte("first")), text([]byte("last"))}; !slices.Equal(got[name], want) {
				err = errors.Join(err, fmt.Errorf("%s has the values %q, want %q", name, got[name], want))
			}
		}
		m.report.cell(c.name+" reads moved topics", "promoted, failed over and restored", err)
		return nil
	})
}

// move makes the movedTopics in the target, which m.brokers must name.
func (m *matrix) move(ctx context.Context, target *rig.Cluster, source, store string) (err error) {
	run := func(command string) {
		if err == nil {
			_, err = runCommand(ctx, slices.Concat([]string{m.Binary}, strings.Fields(command), []string{"-b", m.brokers}), nil)
		}
	}
	run("mirror create moved --topics moved-* --source " + source)
	run("mirror promote moved --topics moved-promoted")
	err = errors.Join(err, rig.Eventually(ctx, target, func(ctx context.Context) error {
		if ends, err := m.endOffsets(ctx, "moved-failed-over"); ends["moved-failed-over"][0].Offset < 1 {
			return errors.Join(errors.New("the record has not been copied"), err)
		}
		return nil
	}))
	run("mirror failover moved --yes")
	run("backup")
	run("restore --topic moved-promoted --as moved-restored")
	run("restore --topic moved-promoted --as moved-lost")
	run("backup")
	objects := store + "/*/topics/*/0/*.log.*"
	kept, _ := filepath.Glob(objects) // the pattern is valid
	for i := 0; i < 2 && err == nil; i++ {
		err = m.send(ctx, "lost", "moved-lost")
		run("backup")
	}
	all, _ := filepath.Glob(objects)
	for _, name := range all {
		if !slices.Contains(kept, name) {
			err = errors.Join(err, os.Remove(name))
		}
	}
	if err != nil {
		return err
	}
	run("restore --topic moved-lost --as moved-partly")
	err = nil // it has stopped at the lost objects, or else the next command fails
	run("restore --skip-lost")
	return err
}

// send writes a value to partition 0 of each topic.
func (m *matrix) send(ctx context.Context, value string, topics ...string) error {
	cl, err := m.connect()
	if err != nil {
		return err
	}
	defer cl.Close()
	return rig.Together(topics, func(topic string) error {
		return cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr()
	})
}
