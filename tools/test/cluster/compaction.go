package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/net/wait"
	"millrace/tools/test/rig"
	"millrace/tools/test/rig/history"
	"millrace/tools/test/rig/mirrored"
)

const (
	compactedTopic = "compacted"
	compactedKeys  = 400
	// Every tombstoneEvery-th version of a key is a tombstone.
	tombstoneEvery = 8
	// tombstoneLife is delete.retention.ms. A reader that takes longer may miss a deletion.
	tombstoneLife = 10 * time.Second
)

// compactionClients write versions of keys to a compacted topic. It must have the latest version of each key, and the others in order.
type compactionClients struct {
	background
	cluster *cluster
	client  *kgo.Client
	found   rig.Findings
	// latest has the newest version of each key, from 1 on. It belongs to the producer while that runs, as does sent.
	latest     [compactedKeys]int64
	sent, left int
}

func startCompactionClients(ctx context.Context, c *cluster, seed uint64) (*compactionClients, error) {
	err := c.createTopic(ctx, compactedTopic, map[string]*string{
		"cleanup.policy": new("compact"), "segment.ms": new("3000"), "min.cleanable.dirty.ratio": new("0.01"),
		"delete.retention.ms": new(fmt.Sprint(tombstoneLife.Milliseconds())),
	})
	if err != nil {
		return nil, err
	}
	w, rng := &compactionClients{cluster: c}, rand.New(rand.NewPCG(seed, 0))
	w.client, err = kgo.NewClient(append(rig.ImpatientOptions(c.bootstrap()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.StopProducerOnDataLossDetected())...)
	if err != nil {
		return nil, err
	}
	w.start(ctx, func(running context.Context) {
		for range wait.Ticks(running.Done(), rig.Paced(recordsTick)) {
			for range 10 {
				key := rng.IntN(1 + rng.IntN(compactedKeys)) // some keys are so rare that their tombstones expire
				w.latest[key]++
				w.sent++
				w.client.Produce(ctx, versionedRecord(key, w.latest[key]), func(_ *kgo.Record, err error) { w.found.Fail(err) })
			}
		}
	})
	return w, nil
}

func isTombstone(version int64) bool { return version%tombstoneEvery == 0 }

// versionedRecord has the version as the name of a header, because a tombstone has no value.
func versionedRecord(key int, version int64) *kgo.Record {
	r := &kgo.Record{Topic: compactedTopic, Partition: int32(key % topicPartitions), Key: fmt.Append(nil, key)}
	r.Headers = []kgo.RecordHeader{{Key: fmt.Sprint(version)}}
	if !isTombstone(version) {
		r.Value = history.Stamp{Producer: int32(key), Seq: version}.Encode(200)
	}
	return r
}

func (w *compactionClients) Failures() error { return w.found.Err() }

func (w *compactionClients) Check(ctx context.Context) error {
	defer w.resume()
	return w.Finish(ctx)
}

func (w *compactionClients) Finish(ctx context.Context) error {
	w.stop()
	if err := w.cluster.eventually(ctx, w.client.Flush); err != nil {
		return err
	}
	return errors.Join(w.cluster.eventually(ctx, w.readBack), w.Failures())
}

func (w *compactionClients) readBack(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, tombstoneLife)
	defer cancel()
	records, err := mirrored.ReadCommitted(ctx, w.cluster.bootstrap(), compactedTopic)
	if err != nil {
		return err
	}
	var last [compactedKeys]int64
	for _, r := range records {
		var version int64 // stays 0, which is out of order, if the header is damaged
		if len(r.Headers) == 1 {
			version, _ = strconv.ParseInt(r.Headers[0].Key, 10, 64)
		}
		key, err := strconv.Atoi(string(r.Key))
		intact := bytes.Equal(r.Value, versionedRecord(key, version).Value) && (r.Value == nil) == isTombstone(version)
		if err != nil || key < 0 || key >= compactedKeys || !intact || version <= last[key] {
			w.found.Fail(fmt.Errorf("%w: offset %d of %s-%d is corrupt or out of order", rig.ErrAnomaly, r.Offset, r.Topic, r.Partition))
			return nil
		}
		last[key] = version
	}
	w.left = len(records)
	w.found.Add(compareKeys(w.latest[:], last[:])...)
	return nil
}

func (w *compactionClients) Summary() string {
	return fmt.Sprintf("compaction has left %d of %d records", w.left, w.sent)
}

// compareKeys reports keys whose latest version in the log is not the latest acknowledged one. A key whose latest
// version is a tombstone may be absent, but must not reappear at an earlier version.
func compareKeys(want, last []int64) (vs []history.Violation) {
	for key := range want {
		if last[key] != want[key] && (last[key] != 0 || !isTombstone(want[key])) {
			vs = append(vs, history.Violation{Kind: history.Lost, Partition: int32(key % topicPartitions),
				Text: fmt.Sprintf("key %d is at version %d, but version %d was acknowledged", key, last[key], want[key])})
		}
	}
	return vs
}
