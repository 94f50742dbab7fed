package mirror

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"millrace/bench/load/launch"
	"millrace/tools/test/rig"
)

// The topics of MovedApplications.java and producer.py.
const (
	ordersTopic = "move-orders"
	countsTopic = "move-counts"

	movedPartitions = 3
	// orderKeys is the number of keys by which the Streams application counts.
	orderKeys = 20
	// stride is the number of records that count as progress.
	stride = 300
)

// moveTrial is the state of the scenario move.
type moveTrial struct {
	*trial
	clients                     string // the directory in which they are installed
	on                          *cluster
	producer, consumer, streams *launch.Process
}

// testMove follows the guide. The readers stop before the producer, so that they have records left to read after the move.
func testMove(ctx context.Context, t *trial) (err error) {
	m := &moveTrial{trial: t}
	if m.clients, err = rig.ClientsDir(); err != nil {
		return err
	}
	err = errors.Join(os.WriteFile(t.configPath(), []byte("security.protocol=PLAINTEXT\n"), 0o600),
		t.source.createTopic(ctx, ordersTopic, movedPartitions, nil), t.source.createTopic(ctx, countsTopic, 1, nil))
	if err != nil {
		return err
	}
	guide := func(verbs ...string) func(context.Context) error {
		return t.guideCommands(procedure, t.source.Bootstrap(), verbs...)
	}
	return steps(ctx,
		m.startOn(&t.source.cluster), m.awaitProgress,
		guide("create", "status"), m.awaitProgress, m.checkRefusal,
		m.stopReaders, m.awaitBacklog, m.stopProducer,
		guide("promote"),
		m.startOn(&t.target), m.awaitProgress,
		guide("delete"), m.awaitProgress,
		m.stopProducer, m.awaitAllRead, m.stopReaders, m.checkRecords, m.checkState)
}

// startOn starts the applications. They keep their files from one cluster to the next.
func (m *moveTrial) startOn(c *cluster) func(context.Context) error {
	return func(context.Context) error {
		m.logf("start the applications on %s", c.name)
		java := slices.Concat([]string{"java", "-XX:+UseSerialGC", "-Djava.io.tmpdir=" + m.dir}, strings.Fields(smallJVM), []string{
			"-Dlog4j2.configurationFile=bench/peers/kafka/log4j2-server.properties",
			"-cp", m.clients + "/java:" + m.clients + "/kafka-lib/*", "MovedApplications", c.Bootstrap(), m.dir,
		})
		process := func(name string, command ...string) *launch.Process {
			return launch.NewProcess(name, m.path(name+"-"+c.name+".log"), command...)
		}
		m.on = c
		m.producer = process("producer", filepath.Join(m.clients, "python/bin/python"), "-B", "tools/test/mirror/producer.py", c.Bootstrap(), m.dir)
		m.consumer = process("consumer", slices.Concat(java, []string{"consumer"})...)
		m.streams = process("streams", slices.Concat(java, []string{"streams"})...)
		m.applications = []*launch.Process{m.producer, m.consumer, m.streams}
		return errors.Join(m.producer.Start(), m.consumer.Start(), m.streams.Start())
	}
}

// lines returns those of a file of the applications.
func (m *moveTrial) lines(name string) []string {
	text, _ := os.ReadFile(m.path(name)) // it does not exist at first
	return strings.Fields(string(text))
}

// progress returns the numbers of orders that are acknowledged, consumed and counted.
func (m *moveTrial) progress(ctx context.Context) ([3]int, error) {
	counts, err := m.on.readCommitted(ctx, countsTopic, 0)
	return [3]int{len(m.lines("acknowledged")), len(m.lines("consumed")), len(counts)}, err
}

func (m *moveTrial) awaitProgress(ctx context.Context) error {
	var before *[3]int
	return await(ctx, m, "progress on "+m.on.name, func(ctx context.Context) error {
		now, err := m.progress(ctx)
		if err != nil {
			return err
		}
		if before == nil {
			before = &now
		}
		for i := range now {
			if now[i] < before[i]+stride {
				return fmt.Errorf("the acknowledged, consumed and counted orders went from %v to %v", *before, now)
			}
		}
		return nil
	})
}

// checkRefusal tries a promotion while the applications still run.
func (m *moveTrial) checkRefusal(ctx context.Context) error {
	out, err := m.shell(ctx, "millrace mirror promote "+mirrorName+" --dry-run")
	if err == nil || !strings.Contains(out, "move-readers") || !strings.Contains(out, "move-counter") {
		return fmt.Errorf("the promotion must be refused, with the names of the running groups, but it printed:\n%s", out)
	}
	out, err = m.shell(ctx, "millrace mirror promote "+mirrorName+" --dry-run --ignore-groups")
	if err == nil || !strings.Contains(out, "producer ID") {
		return fmt.Errorf("the promotion must be refused, with the running producers, but it printed:\n%s", out)
	}
	return nil
}

func stopApplication(ctx context.Context, p *launch.Process) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return p.Stop(ctx)
}

func (m *moveTrial) stopReaders(ctx context.Context) error {
	return errors.Join(stopApplication(ctx, m.consumer), stopApplication(ctx, m.streams))
}

func (m *moveTrial) stopProducer(ctx context.Context) error { return stopApplication(ctx, m.producer) }

func (m *moveTrial) awaitBacklog(ctx context.Context) error {
	return await(ctx, m, "a backlog", func(ctx context.Context) error {
		now, err := m.progress(ctx)
		if err == nil && now[0] < max(now[1], now[2])+stride {
			return fmt.Errorf("the acknowledged, consumed and counted orders are %v", now)
		}
		return err
	})
}

// awaitAllRead goes by the groups' offsets, because duplicates would make the counts complete too early.
func (m *moveTrial) awaitAllRead(ctx context.Context) error {
	return await(ctx, m, "the readers to reach the end", func(ctx context.Context) error {
		ends, err := rig.EndOffsets(ctx, m.on.admin, ordersTopic)
		for _, group := range []string{"move-readers", "move-counter"} {
			committed, failed := m.on.admin.FetchOffsets(ctx, group)
			err = errors.Join(err, failed)
			for p, end := range ends {
				if c, _ := committed.Lookup(ordersTopic, p); c.At < end {
					err = errors.Join(err, fmt.Errorf("%s is at offset %d of %d in partition %d", group, c.At, end, p))
				}
			}
		}
		if err != nil {
			return err
		}
		now, err := m.progress(ctx)
		if err == nil && now[2] < now[0] {
			return fmt.Errorf("%d of %d orders are counted", now[2], now[0])
		}
		return err
	})
}

// checkRecords requires each order once in the topic and in the consumer's file, and counts that rise by one for each order.
func (m *moveTrial) checkRecords(ctx context.Context) error {
	acknowledged := slices.Sorted(slices.Values(m.lines("acknowledged")))
	var stored []string
	for p := range int32(movedPartitions) {
		records, err := m.on.readCommitted(ctx, ordersTopic, p)
		if err != nil {
			return err
		}
		for _, r := range records {
			stored = append(stored, string(r.Value))
		}
	}
	records, err := m.on.readCommitted(ctx, countsTopic, 0)
	got, want := make([][]string, orderKeys), make([][]string, orderKeys)
	for _, r := range records {
		key, _ := strconv.Atoi(string(r.Key)) // another key would disturb the counts of 0
		got[key] = append(got[key], string(r.Value))
	}
	for order := range len(acknowledged) {
		want[order%orderKeys] = append(want[order%orderKeys], strconv.Itoa(order/orderKeys+1))
	}
	m.logf("%d orders were acknowledged", len(acknowledged))
	return errors.Join(err,
		compareLines("stored orders", slices.Sorted(slices.Values(stored)), acknowledged),
		compareLines("consumed orders", slices.Sorted(slices.Values(m.lines("consumed"))), acknowledged),
		compareLines("counts", slices.Concat(got...), slices.Concat(want...)))
}

var restoration = regexp.MustCompile(`(?m)^restored (\d+) records of partition (\d+) from offset (\d+)$`)

// checkState reads what the restore listener has printed on Millrace. Each store must begin at its checkpoint, and read nothing.
func (m *moveTrial) checkState(context.Context) error {
	out, err := os.ReadFile(m.streams.Log)
	if err != nil {
		return err
	}
	partitions := map[string]bool{}
	for _, line := range restoration.FindAllStringSubmatch(string(out), -1) {
		if line[1] != "0" || line[3] == "0" {
			return fmt.Errorf("the Streams application has rebuilt state: it %s", line[0])
		}
		partitions[line[2]] = true
	}
	if len(partitions) != movedPartitions {
		return m.streams.Explain(fmt.Errorf("the restore listener has reported %d of %d partitions", len(partitions), movedPartitions))
	}
	return nil
}
