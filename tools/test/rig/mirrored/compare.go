package mirrored

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/feature/mirror/mirrors"
	"millrace/net/wire"
	"millrace/segment/batch"
	"millrace/tools/test/rig"
)

// Status asks one broker about a mirror and all its partitions.
func Status(ctx context.Context, addr, name string) (m mirrors.Mirror, err error) {
	req := mirrors.StatusCall.Request(name, mirrors.Query{Detail: mirrors.WithPartitions})
	found, err := mirrors.StatusCall.Read(rig.Ask[*kmsg.DescribeConfigsResponse](ctx, addr, req))
	if err != nil {
		return m, err
	}
	return found[0], nil
}

// CheckNotStopped returns a rig.ErrAnomaly if a partition is stopped. No test with a Load gives it a cause.
func CheckNotStopped(m mirrors.Mirror) error {
	for _, t := range m.Topics {
		for _, p := range t.Partitions {
			if p.State == mirrors.Stopped {
				return anomalyf("the copy of %s-%d is stopped: %s", t.Name, p.Index, p.Reason)
			}
		}
	}
	return nil
}

// Compare checks that a copy has the batches of its source, at the same offsets and with the same CRCs. Each cluster compacts
// State at its own pace, so of that it compares the last record of each key. No producer may run.
//
// A difference is a rig.ErrAnomaly. Any other error may pass, such as that of a copy that is behind.
func (l *Load) Compare(ctx context.Context, source, copied string) error {
	return rig.Together(l.Topics(), func(topic string) error {
		starts, ends, err := bounds(ctx, source, topic)
		if err != nil {
			return err
		}
		ownStarts, ownEnds, err := bounds(ctx, copied, topic)
		if err != nil {
			return err
		}
		for p, end := range ends {
			if ownStarts[p] != starts[p] || ownEnds[p] < end {
				return fmt.Errorf("the copy of %s-%d has the offsets %d to %d, and the source %d to %d", topic, p, ownStarts[p], ownEnds[p], starts[p], end)
			}
		}
		if topic == l.State {
			return compareLastRecords(ctx, source, copied, topic)
		}
		for p := int32(0); p < Partitions && err == nil; p++ {
			err = compareBatches(ctx, source, copied, topic, p, starts[p], ends[p])
		}
		return err
	})
}

func compareLastRecords(ctx context.Context, source, copied, topic string) error {
	var last [2]map[string]string
	for i, bootstrap := range []string{source, copied} {
		records, err := ReadCommitted(ctx, bootstrap, topic)
		if err != nil {
			return err
		}
		last[i] = map[string]string{}
		for _, r := range records {
			last[i][string(r.Key)] = fmt.Sprintf("%.8s at offset %d", r.Value, r.Offset)
		}
	}
	for _, key := range slices.AppendSeq(slices.Collect(maps.Keys(last[0])), maps.Keys(last[1])) {
		if last[0][key] != last[1][key] {
			return anomalyf("the key %s of %s has %q on the source, and %q in the copy", key, topic, last[0][key], last[1][key])
		}
	}
	return nil
}

func compareBatches(ctx context.Context, source, copied, topic string, partition int32, start, end int64) error {
	want, err := ReadBatches(ctx, source, topic, partition, start, end)
	if err != nil {
		return err
	}
	got, err := ReadBatches(ctx, copied, topic, partition, start, end)
	if err != nil {
		return err
	}
	for i, b := range want {
		if i >= len(got) || got[i].BaseOffset() != b.BaseOffset() || got[i].CRC() != b.CRC() || !got[i].ValidCRC() {
			return anomalyf("the copy of %s-%d differs from the source at offset %d", topic, partition, b.BaseOffset())
		}
	}
	return nil
}

// ReadBatches returns the batches that have the offsets from start up to end, with markers and aborted records.
func ReadBatches(ctx context.Context, bootstrap, topic string, partition int32, start, end int64) (batches []batch.Batch, err error) {
	m, err := rig.Metadata(ctx, bootstrap, topic)
	if err != nil {
		return nil, err
	}
	t := m.Topics[0]
	i := slices.IndexFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Partition == partition })
	leader := slices.IndexFunc(m.Brokers, func(b kmsg.MetadataResponseBroker) bool { return i >= 0 && b.NodeID == t.Partitions[i].Leader })
	if leader < 0 {
		return nil, fmt.Errorf("%s-%d has no leader", topic, partition)
	}
	client, err := kgo.NewClient(rig.ClientOptions(fmt.Sprint(m.Brokers[leader].Host, ":", m.Brokers[leader].Port))...)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	for start < end {
		asked := kmsg.NewFetchRequestTopicPartition()
		asked.Partition, asked.FetchOffset, asked.PartitionMaxBytes = partition, start, 8<<20
		req := kmsg.NewPtrFetchRequest()
		req.ReplicaID, req.ReplicaState.ID = wire.MirrorReplica, wire.MirrorReplica
		req.MinBytes, req.MaxWaitMillis = 1, 5000 // the batches may come from a remote store
		req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, TopicID: t.TopicID, Partitions: []kmsg.FetchRequestTopicPartition{asked}}}
		resp, err := req.RequestWith(ctx, client.SeedBrokers()[0])
		if err != nil {
			return nil, err
		}
		code := resp.ErrorCode
		for _, t := range resp.Topics {
			code = t.Partitions[0].ErrorCode
			for b, err := range batch.All(t.Partitions[0].RecordBatches) {
				if err == nil && start < end { // the last batch may be partial
					batches, start = append(batches, b), b.NextOffset()
				}
			}
		}
		if start == asked.FetchOffset {
			return nil, fmt.Errorf("%s-%d returns nothing at offset %d: %v", topic, partition, start, kerr.ErrorForCode(code))
		}
	}
	return batches, nil
}
