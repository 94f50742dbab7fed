package deadletter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/data"
	"millrace/broker/base/decompress"
	"millrace/broker/meta"
	"millrace/segment/batch"
)

// errRefused means that a dead letter cannot be written until a config changes, although others can.
var errRefused = errors.New("the dead letter is refused")

// Options configures a Writer. All fields are required.
type Options struct {
	Image func() *meta.Image
	Call  data.Caller
	// Forward sends a request to the controller, and returns when Image shows its effect.
	Forward func(kmsg.Request) kmsg.Response
	// AwaitCurrent returns nil when Image has everything that the controller had committed before the call.
	AwaitCurrent func(context.Context) error
	// Renames, if not nil, reports whether a copied header needs another name, because the broker would act on it.
	Renames func(key, value []byte) bool
	// MaxBytes bounds the batches that are being built or produced.
	MaxBytes int64
	// Slots bound the batches that are being decompressed.
	Slots  *decompress.Slots
	Now    func() time.Time // the cluster's time, for timestamps
	Logger *slog.Logger
}

// Writer writes dead letters. Any goroutine may use it.
type Writer struct {
	opts   Options
	memory *memory
	// Written counts dead letters, and Retries counts failed attempts.
	Written, Retries atomic.Int64

	confirming  chan struct{} // semaphore that guards confirmedAt
	confirmedAt time.Time     // when the last successful call of AwaitCurrent began
}

// NewWriter returns a Writer.
func NewWriter(o Options) *Writer {
	return &Writer{opts: o, memory: newMemory(o.MaxBytes), confirming: make(chan struct{}, 1)}
}

// confirmInterval is the least time between two calls of AwaitCurrent, each of which appends to the metadata log.
const confirmInterval = 250 * time.Millisecond

// awaitCurrent is Options.AwaitCurrent, with one call for all jobs that are waiting.
func (w *Writer) awaitCurrent(ctx context.Context) error {
	asked := time.Now()
	select {
	case w.confirming <- struct{}{}:
		defer func() { <-w.confirming }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if w.confirmedAt.After(asked) {
		return nil
	}
	time.Sleep(time.Until(w.confirmedAt.Add(confirmInterval)))
	began := time.Now()
	err := w.opts.AwaitCurrent(ctx)
	if err == nil {
		w.confirmedAt = began
	}
	return err
}

// writeBatch writes one batch for the first records of the job, and returns their number. With errRefused, the refused
// dead letter is among that many.
func (j *job) writeBatch(ctx context.Context, t *meta.Topic) (records int64, err error) {
	maxBytes := min(int(t.Config.MaxMessageBytes), maxBatchBytes)
	b := j.newBuilder(t.Name, maxBytes)
	reserved, err := j.memory.reserve(ctx, j.user, j.group, b.largestBatch())
	if err != nil {
		return 0, err
	}
	defer reserved.shrink(0)
	letters, err := b.build()
	if err = cmp.Or(ctx.Err(), err); err != nil { // the source may delete the records as soon as the job is cancelled
		return 0, err
	}
	finished, records := b.finished, b.records // so that the builder's buffers can be freed
	reserved.shrink(max(len(letters), minReservedBytes))
	if len(letters) > maxBytes {
		return records, fmt.Errorf("%w: that of offset %d has %d bytes, and max.message.bytes of the dead-letter topic allows %d",
			errRefused, j.ranges[0].First, len(letters), maxBytes)
	}
	if letters != nil {
		if err := j.produce(t, letters); err != nil {
			return records, err
		}
		j.Written.Add(int64(letters.Count()))
	}
	j.finished = append(j.finished, finished...)
	return records, nil
}

// topic returns the group's dead-letter topic, and creates it if that is allowed.
func (j *job) topic() (*meta.Topic, error) {
	im := j.opts.Image()
	cfg := &im.GroupConfig(j.group).Share
	if fault := im.CheckDeadLetterTopic(cfg); fault != nil {
		return nil, errors.New("the dead-letter topic " + fault.Reason)
	}
	if t := im.Topic(cfg.DeadLetterTopic); t != nil {
		return t, nil
	}
	return j.create(cfg.DeadLetterTopic)
}

func (j *job) create(name string) (*meta.Topic, error) {
	req := &kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: name, NumPartitions: -1, ReplicationFactor: -1,
		Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: meta.DeadLetterEnableConfig, Value: kmsg.StringPtr("true")}},
	}}}
	code := j.opts.Forward(req).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode
	if j.opts.Image().Topic(name) != nil {
		return j.topic()
	}
	return nil, fmt.Errorf("the dead-letter topic could not be created: error code %d", code)
}

// produce returns nil when b is committed in t. It waits for the call even if the job is cancelled, because the call holds b.
func (j *job) produce(t *meta.Topic, b batch.Batch) error {
	index := j.source.Index % int32(len(t.Partitions))
	if t.Partitions[index].Leader < 0 {
		return fmt.Errorf("partition %d of the dead-letter topic has no leader", index)
	}
	switch err := data.ProduceTo(context.Background(), j.opts.Call, t, index, b); err {
	case nil:
		return nil
	case kerr.InvalidRecord, kerr.MessageTooLarge, kerr.RecordListTooLarge: // for example, no key in a compacted topic
		return fmt.Errorf("%w: for offset %d, the dead-letter topic answers %w", errRefused, j.ranges[0].First, err)
	case kerr.NotEnoughReplicas:
		return fmt.Errorf("partition %d of the dead-letter topic is full or lacks in-sync replicas", index)
	case kerr.KafkaStorageError:
		return fmt.Errorf("the disk of partition %d of the dead-letter topic is full or has failed; add or free space on it", index)
	default:
		return fmt.Errorf("write to partition %d of the dead-letter topic: %w", index, err)
	}
}
