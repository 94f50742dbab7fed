package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/load/result"
	"millrace/broker/extension/mirrors"
)

// manyTopics are the names of topics with partitionsPerTopic partitions.
type manyTopics []string

func (b *bench) newManyTopics(partitions int) (topics manyTopics) {
	for range partitions / partitionsPerTopic {
		topics = append(topics, b.newTopic())
	}
	return topics
}

// fill creates the topics, and writes a record to each partition.
func (topics manyTopics) fill(ctx context.Context, addr string) error {
	client, err := newPartitionClient(addr)
	if err != nil {
		return err
	}
	defer client.Close()
	for _, topic := range topics { // Kafka limits the partitions of one request
		if _, err := kadm.NewClient(client).CreateTopic(ctx, partitionsPerTopic, -1, nil, topic); err != nil {
			return fmt.Errorf("create topic %s: %w", topic, err)
		}
	}
	if err := awaitRecords(ctx, []string{addr}, 0, topics...); err != nil {
		return err
	}
	return topics.write(ctx, client)
}

func newPartitionClient(addrs string) (*kgo.Client, error) {
	return kgo.NewClient(kgo.SeedBrokers(strings.Split(addrs, ",")...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(pollInterval), kgo.RetryBackoffFn(func(int) time.Duration { return pollInterval }))
}

// write waits for the acknowledgement of a record in each partition.
func (topics manyTopics) write(ctx context.Context, client *kgo.Client) error {
	var records []*kgo.Record
	for _, topic := range topics {
		for p := range int32(partitionsPerTopic) {
			records = append(records, &kgo.Record{Topic: topic, Partition: p, Value: make([]byte, recordBytes)})
		}
	}
	return client.ProduceSync(ctx, records...).FirstErr()
}

func (m mirrorPair) copyAll(ctx context.Context, topics manyTopics) error {
	if err := m.create(ctx, m.source.addr); err != nil {
		return err
	}
	return m.awaitCopied(ctx, int64(len(topics)*partitionsPerTopic), topics...)
}

// measureSwitch measures from the command until a new producer has written to every partition.
func (s *mirrorSuite) measureSwitch(ctx context.Context, m mirrorPair) error {
	topics := m.newManyTopics(s.switchedCount)
	if err := topics.fill(ctx, m.source.addr); err != nil {
		return err
	}
	return alternate(m.o.rounds, mirrors.Promote, mirrors.Failover, func(round int, verb mirrors.Verb) error {
		client, err := newPartitionClient(m.addr)
		if err != nil {
			return err
		}
		defer client.Close()
		if err := errors.Join(m.copyAll(ctx, topics), m.awaitInSync(ctx)); err != nil {
			return err
		}
		began := time.Now()
		if err := m.command(ctx, mirrors.Command{Verb: verb}); err != nil {
			return err
		}
		if err := topics.write(ctx, client); err != nil {
			return err
		}
		x := result.Phase{Phase: string(verb), Partitions: s.switchedCount, Seconds: time.Since(began).Seconds()}
		return errors.Join(m.keep(trial{scenario: "switch"}, m.peer, round)(x), m.deleteMirror(ctx), m.awaitGone(ctx, topics[len(topics)-1]))
	})
}

// measureMemory compares a node that copies the topics with a new one to which a producer has written the same records.
func (s *mirrorSuite) measureMemory(ctx context.Context, m mirrorPair) error {
	topics := m.newManyTopics(s.memoryCount)
	if err := topics.fill(ctx, m.source.addr); err != nil {
		return err
	}
	if err := m.copyAll(ctx, topics); err != nil {
		return err
	}
	time.Sleep(s.pause)
	if err := errors.Join(m.keepIdle("memory", "mirrored", m.peer), m.o.restart(ctx, m.peer)); err != nil {
		return err
	}
	if err := topics.fill(ctx, m.addr); err != nil {
		return err
	}
	time.Sleep(s.pause)
	return m.keepIdle("memory", "ordinary", m.peer)
}
