package matrix

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kgo"
)

// reassignPartitions moves a new topic from brokers 1 and 2 to brokers 2 and 3 with kafka-reassign-partitions.
func (m *matrix) reassignPartitions(ctx context.Context, tools *toolRunner, addr, topic string) error {
	create := toolStep{args: "--create --replica-assignment 1:2 --topic " + topic, output: "^Created topic " + topic}
	if err := tools.check("kafka-topics", addr, []toolStep{create}); err != nil {
		return err
	}
	topics, plan := filepath.Join(m.dir, topic+"-topics.json"), filepath.Join(m.dir, topic+"-plan.json")
	err := errors.Join(
		m.produceBacklog(ctx, topic),
		os.WriteFile(topics, fmt.Appendf(nil, `{"version":1,"topics":[{"topic":%q}]}`, topic), 0o644),
		os.WriteFile(plan, fmt.Appendf(nil, `{"version":1,"partitions":[{"topic":%q,"partition":0,"replicas":[2,3]}]}`, topic), 0o644),
	)
	if err != nil {
		return err
	}
	file, partition := " --reassignment-json-file "+plan, topic+"-0"
	started := "Successfully started partition reassignment for " + partition
	return tools.check("kafka-reassign-partitions", addr, []toolStep{
		{args: "--generate --broker-list 2,3 --topics-to-move-json-file " + topics, output: `Proposed .*"replicas":\[(2,3|3,2)\]`, eventually: true},
		{args: "--execute --throttle 1024" + file, output: "throttle limit was set to 1024 B/s " + started},
		{args: "--list", output: partition + ": replicas: 2,3,1. adding: 3. removing: 1.$"},
		{args: "--verify" + file, output: partition + " is still in progress"},
		{args: "--cancel" + file, output: "Successfully cancelled partition reassignment for: " + partition + " .*Clearing broker-level throttles"},
		{args: "--list", output: "^No partition reassignments found"},
		{args: "--execute --throttle 1024" + file, output: started},
		{args: "--execute --additional --throttle 50000000" + file, output: "throttle limit was set to 50000000 B/s " + started},
		{args: "--verify" + file, output: partition + " is completed. Clearing broker-level throttles .* Clearing topic-level throttles", eventually: true},
	})
}

// produceBacklog writes enough to keep a move at 1 KiB/s busy for longer than the phase may take.
func (m *matrix) produceBacklog(ctx context.Context, topic string) error {
	cl, err := m.connect(kgo.DefaultProduceTopic(topic))
	if err != nil {
		return err
	}
	defer cl.Close()
	for range 5 {
		value := make([]byte, 600<<10)
		_, _ = rand.Read(value) // it never fails
		if err := cl.ProduceSync(ctx, kgo.SliceRecord(value)).FirstErr(); err != nil {
			return fmt.Errorf("produce to %s: %w", topic, err)
		}
	}
	return nil
}
