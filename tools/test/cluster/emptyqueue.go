package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/segment/batch"
	"millrace/tools/test/rig"
)

// emptyQueuePause lets the leader delete a finished job, which it does twice a second.
const emptyQueuePause = 1500 * time.Millisecond

// emptyQueueClients keep a queue empty most of the time. For each partition, a producer sends one job, a group finishes it, and after
// a pause the producer repeats the request, as if the answer had been lost. Job N must have offset N both times, and must not be
// deleted before it is finished.
type emptyQueueClients struct {
	client  *kgo.Client
	admin   *kadm.Client
	stop    context.CancelFunc
	running sync.WaitGroup

	jobs         [topicPartitions]atomic.Int64
	emptyRetries atomic.Int64 // that found their job deleted
	failure      atomic.Pointer[error]
}

func startEmptyQueueClients(ctx context.Context, c *cluster) (_ *emptyQueueClients, err error) {
	w := new(emptyQueueClients)
	if w.client, err = kgo.NewClient(rig.ImpatientOptions(c.bootstrap())...); err != nil {
		return nil, err
	}
	w.admin = kadm.NewClient(w.client)
	var id int64
	err = c.eventually(ctx, func(ctx context.Context) (err error) {
		configs := map[string]*string{"retention.consumed.groups": new(emptyQueue)}
		_, err = w.admin.CreateTopic(ctx, topicPartitions, replicationFactor, configs, emptyQueue)
		if err == nil || errors.Is(err, kerr.TopicAlreadyExists) { // an earlier attempt has timed out
			id, _, err = w.client.ProducerID(ctx)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	ctx, w.stop = context.WithCancel(ctx)
	for p := range int32(topicPartitions) {
		w.running.Go(func() {
			for ctx.Err() == nil {
				if err := w.runJob(ctx, id, p); err != nil && ctx.Err() == nil {
					w.failure.CompareAndSwap(nil, new(fmt.Errorf("%s-%d: %w", emptyQueue, p, err)))
					return
				}
			}
		})
	}
	return w, nil
}

func (w *emptyQueueClients) runJob(ctx context.Context, producerID int64, partition int32) error {
	job := w.jobs[partition].Load()
	builder := batch.NewBuilder()
	builder.ProducerID, builder.ProducerEpoch, builder.BaseSequence = producerID, 0, int32(job)
	builder.Add(time.Now().UnixMilli(), nil, fmt.Append(nil, job))
	b, _ := builder.Build(nil) // it fails only to compress
	for _, finished := range []bool{false, true} {
		var answer kmsg.ProduceResponseTopicPartition
		if err := rig.Retry(ctx, pollInterval, func() (err error) { answer, err = w.produce(ctx, partition, b); return err }); err != nil {
			return err
		}
		deleted := answer.LogStartOffset > job
		if err := kerr.ErrorForCode(answer.ErrorCode); err != nil || answer.BaseOffset != job || deleted && !finished {
			return fmt.Errorf("job %d (finished: %t) got offset %d, log start offset %d and error %v",
				job, finished, answer.BaseOffset, answer.LogStartOffset, err)
		}
		if deleted {
			w.emptyRetries.Add(1)
		}
		if !finished {
			position := kadm.OffsetsList{{Topic: emptyQueue, Partition: partition, At: job + 1, LeaderEpoch: -1}}.Offsets()
			_ = rig.Retry(ctx, pollInterval, func() error { return w.admin.CommitAllOffsets(ctx, emptyQueue, position) }) // until ctx ends
			_ = rig.Sleep(ctx, emptyQueuePause)
		}
	}
	w.jobs[partition].Add(1)
	return nil
}

// produce fails unless the leader gives an answer that is final.
func (w *emptyQueueClients) produce(ctx context.Context, partition int32, b []byte) (answer kmsg.ProduceResponseTopicPartition, _ error) {
	ctx, cancel := context.WithTimeout(ctx, shortRequestTimeout)
	defer cancel()
	metadata, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new(emptyQueue)}}}).RequestWith(ctx, w.client)
	if err != nil || len(metadata.Topics) != 1 || len(metadata.Topics[0].Partitions) != topicPartitions {
		return answer, errors.Join(errors.New("no metadata"), err)
	}
	topic := metadata.Topics[0]
	req := &kmsg.ProduceRequest{Topics: []kmsg.ProduceRequestTopic{
		{Topic: emptyQueue, TopicID: topic.TopicID, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: b}}},
	}}
	resp, err := req.RequestWith(ctx, w.client.Broker(int(topic.Partitions[partition].Leader)))
	if err != nil {
		return answer, err
	}
	answer = resp.Topics[0].Partitions[0]
	if err := kerr.ErrorForCode(answer.ErrorCode); kerr.IsRetriable(err) {
		return answer, err
	}
	return answer, nil
}

func (w *emptyQueueClients) Progress() map[string]int64 {
	counters := map[string]int64{}
	for p := range w.jobs {
		counters[fmt.Sprintf("%s-%d finishes no jobs", emptyQueue, p)] = w.jobs[p].Load()
	}
	return counters
}

func (w *emptyQueueClients) Failures() error {
	if err := w.failure.Load(); err != nil {
		return *err
	}
	return nil
}

func (w *emptyQueueClients) Finish(context.Context) error {
	w.stop()
	w.running.Wait()
	if w.Failures() == nil && w.emptyRetries.Load() == 0 {
		return errors.New(emptyQueue + " was never empty")
	}
	return w.Failures()
}

func (w *emptyQueueClients) Summary() string {
	return fmt.Sprint(w.emptyRetries.Load(), " retries of deleted jobs recognized")
}
