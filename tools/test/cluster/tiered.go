package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/feature/tier/tiers"
	"millrace/net/wait"
	"millrace/net/wire"
	"millrace/segment/batch"
	"millrace/tools/test/rig"
)

const (
	// A sample is one fetch of up to sampleBytes after each samplePause.
	sampleBytes = 256 << 10
	samplePause = 100 * time.Millisecond

	// The timestamps with which ListOffsets asks for an end of the partition.
	latestOffset, earliestOffset, earliestLocalOffset = -1, -2, -4
)

// tieredReader reads the stored batches of all tiered topics from random offsets. A batch must be the same whether a log or the
// store has served it, the batches must have no gaps, and no offset of a partition may be out of range.
type tieredReader struct {
	cluster  *cluster
	client   *kgo.Client // of a super user
	topics   []string
	findings rig.Findings
	stop     context.CancelFunc
	sampling sync.WaitGroup

	// Owned by sample until Finish has stopped it.
	seen    map[batchPosition]batchIdentity
	samples int
}

type batchPosition struct {
	topic      string
	partition  int32
	baseOffset int64
}

type batchIdentity struct {
	NextOffset  int64
	LeaderEpoch int32
	CRC         uint32
}

// startTieredReader must follow the creation of the topics.
func startTieredReader(ctx context.Context, c *cluster, seed uint64) (*tieredReader, error) {
	client, err := c.superUser(kgo.RequestTimeoutOverhead(rig.Patience)) // a verification takes long, and a sample has its own limit
	if err != nil {
		return nil, err
	}
	w := &tieredReader{cluster: c, client: client, seen: map[batchPosition]batchIdentity{}}
	if err := c.eventually(ctx, w.prepareTopics); err != nil {
		return nil, fmt.Errorf("prepare the tiered topics: %w", err)
	}
	ctx, w.stop = context.WithCancel(ctx)
	w.sampling.Go(func() {
		rng := rand.New(rand.NewPCG(seed, 0))
		for range wait.Ticks(ctx.Done(), rig.Paced(samplePause)) {
			if err := w.sample(ctx, rng); errors.Is(err, rig.ErrAnomaly) { // other errors are normal during a fault
				w.findings.Fail(err)
			}
		}
	})
	return w, nil
}

// prepareTopics finds the tiered topics, and gives them short segments. As a default, that would concern the internal topics too.
func (w *tieredReader) prepareTopics(ctx context.Context) error {
	admin := kadm.NewClient(w.client)
	all, err := admin.ListTopics(ctx)
	if err != nil {
		return err
	}
	w.topics = nil
	for _, name := range all.Names() {
		described, err := tiers.TopicCall.Ask(ctx, w.firstBroker(), name, tiers.Query{})
		if err != nil {
			return err
		}
		if described.Tiered {
			w.topics = append(w.topics, name)
		}
	}
	if !slices.Contains(w.topics, rig.WorkloadTopic) {
		return fmt.Errorf("only %v are tiered", w.topics)
	}
	own := slices.DeleteFunc(slices.Clone(w.topics), func(name string) bool { return strings.HasPrefix(name, mirrorTarget) })
	segmentMs := fmt.Sprint(w.cluster.tieredSegmentAge.Milliseconds())
	results, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "segment.ms", Value: &segmentMs}}, own...)
	return errors.Join(err, forEach(results, func(r kadm.AlterConfigsResponse) error { return r.Err }))
}

func (w *tieredReader) firstBroker() *kgo.Broker {
	return w.client.Broker(int(w.cluster.topology.firstBroker))
}

// leader is a partition in one leader epoch, during which its offsets do not decrease.
type leader struct {
	kadm.PartitionDetail
	topicID [16]byte
	broker  *kgo.Broker
}

func (l leader) String() string {
	return fmt.Sprintf("%s-%d on node %d in epoch %d", l.Topic, l.Partition, l.Leader, l.LeaderEpoch)
}

func (w *tieredReader) leadersOf(ctx context.Context, topic string) (leaders []leader, _ error) {
	listed, err := kadm.NewClient(w.client).ListTopics(ctx, topic)
	if err = errors.Join(err, listed.Error()); err != nil {
		return nil, err
	}
	for _, p := range listed[topic].Partitions.Sorted() {
		leaders = append(leaders, leader{p, listed[topic].ID, w.client.Broker(int(p.Leader))})
	}
	if len(leaders) == 0 {
		return nil, fmt.Errorf("%s has no partitions", topic)
	}
	return leaders, nil
}

func (l leader) offset(ctx context.Context, timestamp int64) (int64, error) {
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Partition, p.CurrentLeaderEpoch, p.Timestamp = l.Partition, l.LeaderEpoch, timestamp
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: l.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	resp, err := req.RequestWith(ctx, l.broker)
	if err != nil {
		return 0, err
	}
	answer := resp.Topics[0].Partitions[0]
	return answer.Offset, kerr.ErrorForCode(answer.ErrorCode)
}

// fetch reads like a mirror, from which queue features hide no batch.
func (l leader) fetch(ctx context.Context, offset int64) ([]byte, error) {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.CurrentLeaderEpoch, p.FetchOffset, p.PartitionMaxBytes = l.Partition, l.LeaderEpoch, offset, sampleBytes
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.ReplicaState.ID, req.MinBytes, req.MaxWaitMillis = wire.MirrorReplica, wire.MirrorReplica, 1, 500
	req.Topics = []kmsg.FetchRequestTopic{{Topic: l.Topic, TopicID: l.topicID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := req.RequestWith(ctx, l.broker)
	if err != nil {
		return nil, err
	}
	if len(resp.Topics) == 0 {
		return nil, fmt.Errorf("the response has only the error code %d", resp.ErrorCode)
	}
	answer := resp.Topics[0].Partitions[0]
	return answer.RecordBatches, kerr.ErrorForCode(answer.ErrorCode)
}

func (w *tieredReader) sample(ctx context.Context, rng *rand.Rand) error {
	ctx, cancel := context.WithTimeout(ctx, shortRequestTimeout)
	defer cancel()
	leaders, err := w.leadersOf(ctx, w.topics[rng.IntN(len(w.topics))])
	if err != nil {
		return err
	}
	l := leaders[rng.IntN(len(leaders))]
	start, startErr := l.offset(ctx, []int64{earliestOffset, earliestLocalOffset}[rng.IntN(2)])
	end, endErr := l.offset(ctx, latestOffset)
	if err := errors.Join(startErr, endErr); err != nil || start >= end {
		return err
	}
	if _, err = w.read(ctx, l, start+rng.Int64N(end-start)); err == nil {
		w.samples++
	}
	return err
}

// read checks one fetch from an offset that the partition has had. It returns the next offset, which is the log start offset if
// the records have been deleted.
func (w *tieredReader) read(ctx context.Context, l leader, offset int64) (next int64, _ error) {
	batches, err := l.fetch(ctx, offset)
	if errors.Is(err, kerr.OffsetOutOfRange) {
		start, err := l.offset(ctx, earliestOffset)
		if err == nil && start <= offset {
			err = fmt.Errorf("%w: %v starts at %d, but offset %d was out of range", rig.ErrAnomaly, l, start, offset)
		}
		return max(start, offset), err
	}
	next = offset
	for b, truncated := range batch.All(batches) {
		if truncated != nil {
			break
		}
		at, is := batchPosition{l.Topic, l.Partition, b.BaseOffset()}, batchIdentity{b.NextOffset(), b.LeaderEpoch(), b.CRC()}
		switch was, known := w.seen[at]; {
		case at.baseOffset > next, is.NextOffset <= next, at.baseOffset < next && next > offset:
			return next, fmt.Errorf("%w: %v has returned the offsets [%d, %d) in place of %d", rig.ErrAnomaly, l, at.baseOffset, is.NextOffset, next)
		case known && was != is, !b.ValidCRC():
			return next, fmt.Errorf("%w: the batch at offset %d of %v is corrupt, or has changed from %+v to %+v", rig.ErrAnomaly, at.baseOffset, l, was, is)
		}
		w.seen[at], next = is, is.NextOffset
	}
	if err == nil && next == offset {
		err = fmt.Errorf("%v returns nothing at offset %d", l, offset)
	}
	return next, err
}

// readAll reads each offset of each partition once, and returns how many of them only the store has.
func (w *tieredReader) readAll(ctx context.Context) (remote int64, _ error) {
	for _, topic := range w.topics {
		next := map[int32]int64{}
		var anomaly error
		err := w.cluster.eventually(ctx, func(ctx context.Context) error {
			leaders, err := w.leadersOf(ctx, topic)
			for i := 0; i < len(leaders) && err == nil; i++ {
				err = w.readRest(ctx, leaders[i], next, &remote)
			}
			if errors.Is(err, rig.ErrAnomaly) {
				anomaly, err = err, nil
			}
			return err
		})
		if err := errors.Join(err, anomaly); err != nil {
			return 0, err
		}
	}
	return remote, nil
}

// readRest reads a partition from its entry in next to its end, and advances that entry.
func (w *tieredReader) readRest(ctx context.Context, l leader, next map[int32]int64, remote *int64) error {
	start, startErr := l.offset(ctx, earliestOffset)
	local, localErr := l.offset(ctx, earliestLocalOffset)
	end, endErr := l.offset(ctx, latestOffset)
	err := errors.Join(startErr, localErr, endErr)
	for offset := max(start, next[l.Partition]); offset < end && err == nil; offset = next[l.Partition] {
		next[l.Partition], err = w.read(ctx, l, offset)
		*remote += max(min(next[l.Partition], local)-offset, 0)
	}
	return err
}

// Progress has no counters, because nothing is promised while the store has a fault.
func (w *tieredReader) Progress() map[string]int64 { return nil }

func (w *tieredReader) Failures() error { return w.findings.Err() }

// Finish stops the samples. See trial.finishStore for the remaining checks.
func (w *tieredReader) Finish(context.Context) error {
	w.stop()
	w.sampling.Wait()
	return w.Failures()
}

func (w *tieredReader) Summary() string {
	return fmt.Sprintf("%d fetches from random offsets of %d tiered topics", w.samples, len(w.topics))
}
