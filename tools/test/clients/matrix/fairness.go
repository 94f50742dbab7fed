package matrix

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	fairTopic = "fairness"
	// fairPartitions gives each of three nodes two partitions, which then share the limits of its responses.
	fairPartitions = 6
	// fairBacklog is the number of records in each partition. A consumer gives up when it has read that many in all, so
	// no backlog ends.
	fairBacklog = 50_000
	// fairRecords is the number of records that a consumer must get from each partition. It takes several responses.
	fairRecords = 300
)

// way is one way of consuming, with a group of its own.
type way struct {
	Group    string `json:"group"`
	Protocol string `json:"protocol"` // classic, consumer or share
	Commit   string `json:"commit"`   // auto, sync or async
	// Acknowledgement is implicit or explicit in a share group, and otherwise empty.
	Acknowledgement string `json:"acknowledgement"`
}

// fairness checks that consumers with small fetches get records from every partition, however they commit.
func (m *matrix) fairness(ctx context.Context) error {
	if !slices.ContainsFunc(m.clients, func(c client) bool { return c.fairness }) {
		return nil
	}
	if err := m.writeBacklog(ctx); err != nil {
		return err
	}
	m.eachClient(func(c client) {
		if c.fairness {
			m.consumeEachWay(ctx, c)
		}
	})
	return nil
}

// writeBacklog writes batches of about 50 records.
func (m *matrix) writeBacklog(ctx context.Context) error {
	if err := m.createTopics(ctx, fairPartitions, fairTopic); err != nil {
		return err
	}
	cl, err := m.connect(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(1000), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MaxBufferedRecords(fairBacklog*fairPartitions), kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(50))
	if err != nil {
		return err
	}
	defer cl.Close()
	records := make([]*kgo.Record, fairBacklog*fairPartitions)
	for i := range records {
		records[i] = &kgo.Record{Topic: fairTopic, Partition: int32(i % fairPartitions), Value: []byte("ten bytes.")}
	}
	return cl.ProduceSync(ctx, records...).FirstErr()
}

func waysOf(c client) (ways []way) {
	for _, w := range []way{{Protocol: "classic"}, {Protocol: "consumer"}, {Protocol: "share", Acknowledgement: "implicit"}, {Protocol: "share", Acknowledgement: "explicit"}} {
		for _, w.Commit = range []string{"auto", "sync", "async"} {
			w.Group = fmt.Sprintf("%s-%s-%s%s-%s", fairTopic, slug(c.name), w.Protocol, w.Acknowledgement, w.Commit)
			ways = append(ways, w)
		}
	}
	return ways
}

func (m *matrix) consumeEachWay(ctx context.Context, c client) {
	ways, counts := waysOf(c), map[string][]int{}
	var err error
	for _, w := range ways {
		if w.Protocol == "share" {
			err = errors.Join(err, m.shareFromEarliest(ctx, w.Group))
		}
	}
	command := map[string]any{"op": "fairness", "topic": fairTopic, "partitions": fairPartitions, "until": fairRecords, "backlog": fairBacklog, "ways": ways}
	if err == nil {
		err = m.runProgram(ctx, c, command, func(l line) { counts[l.Member] = l.Counts })
	}
	if err != nil {
		m.report.cell("fairness "+c.name, "", err)
		return
	}
	for _, w := range ways {
		var starved error
		if got := counts[w.Group]; len(got) != fairPartitions || slices.Min(got) < fairRecords {
			starved = fmt.Errorf("got %v records from the partitions, want %d from each", got, fairRecords)
		}
		m.report.cell(fmt.Sprintf("fairness %s, %s group", c.name, w.Protocol), fmt.Sprint(w.Commit, " commits ", w.Acknowledgement), starved)
	}
}
