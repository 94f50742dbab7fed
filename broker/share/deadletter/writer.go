package deadletter

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/data"
	"millrace/broker/decompress"
	"millrace/broker/meta"
	"millrace/broker/share/window"
	"millrace/net/fair"
	"millrace/net/wait"
	"millrace/replication"
	"millrace/segment/batch"
)

// The backoff between the attempts doubles within these bounds.
var backoff = wait.Backoff{First: 10 * time.Millisecond, Max: 2 * time.Second}

// errUnusable means that retrying cannot help until an operator changes a config or creates the topic.
var errUnusable = errors.New("the dead-letter topic cannot be used")

// errTooLarge means that compression has not made a record fit into the dead-letter topic.
var errTooLarge = errors.New("the compressed dead letter is too large")

// Options configures a Writer. All fields are required.
type Options struct {
	Image func() *meta.Image
	Call  data.Caller
	// Forward sends a request to the controller, and returns when Image shows its effect.
	Forward func(kmsg.Request) kmsg.Response
	// AwaitCurrent returns nil when Image has everything that the controller had committed before the call.
	AwaitCurrent func(context.Context) error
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
	// Written and Dropped count dead letters, and Retries counts failed attempts.
	Written, Dropped, Retries atomic.Int64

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

// Counts returns the current values of the counters.
func (w *Writer) Counts() (written, dropped, retries int64) {
	return w.Written.Load(), w.Dropped.Load(), w.Retries.Load()
}

// Write returns nil when each record in ranges has a committed dead letter, or its dead letter has been dropped. It
// fails only if ctx ends first. Write modifies ranges, and uses user's share of the memory.
func (w *Writer) Write(ctx context.Context, user fair.User, group string, source *replication.Partition, ranges []window.Stored) error {
	j := &job{Writer: w, user: user, group: group, source: source, ranges: ranges}
	for failures := 0; len(j.ranges) > 0; {
		err := j.writeBatch(ctx)
		if errors.Is(err, errUnusable) && j.mayDrop() {
			err = j.writeWithCurrentMetadata(ctx)
		}
		switch {
		case err == nil:
			failures = 0
			continue
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, errUnusable) && j.mayDrop():
			first, n := j.ranges[0].First, j.remaining()
			w.Dropped.Add(n)
			w.opts.Logger.Error("dropped dead letters", "group", group, "partition", source, "first_offset", first, "records", n, "err", err)
			return nil
		}
		w.Retries.Add(1)
		if backoff.Delay(failures) < backoff.Max && backoff.Delay(failures+1) == backoff.Max {
			w.opts.Logger.Warn("failed to write dead letters; retrying", "group", group, "partition", source, "err", err)
		}
		wait.Sleep(ctx.Done(), backoff.Delay(failures))
		failures++
	}
	return nil
}

// job is one call of Write.
type job struct {
	*Writer
	user   fair.User
	group  string
	source *replication.Partition
	ranges []window.Stored // the records that have no dead letter yet
}

// mayDrop reports whether a record may be finished without its dead letter or that letter's content. It may not if the
// group wants dead letters and the source deletes the records that the group has finished.
func (j *job) mayDrop() bool {
	im := j.opts.Image()
	source := im.TopicByID(j.source.TopicID)
	return source == nil || !slices.Contains(source.Config.ConsumedGroups, j.group) || im.GroupConfig(j.group).Share.DeadLetterTopic == ""
}

func (j *job) remaining() (n int64) {
	for _, r := range j.ranges {
		n += r.Last - r.First + 1
	}
	return n
}

// advance removes the first n records from the job.
func (j *job) advance(n int64) {
	for left := n; left > 0; {
		r := &j.ranges[0]
		step := min(left, r.Last-r.First+1)
		if r.First, left = r.First+step, left-step; r.First > r.Last {
			j.ranges = j.ranges[1:]
		}
	}
}

// writeBatch writes one batch with the first dead letters of the job.
func (j *job) writeBatch(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	t, err := j.topic()
	if err != nil {
		return err
	}
	if err = j.writeTo(ctx, t, compressAlone); errors.Is(err, errTooLarge) {
		err = j.writeTo(ctx, t, omitContent)
	}
	return err
}

// writeWithCurrentMetadata is the last attempt before records are dropped. The topic may have been created or repaired
// without this broker knowing it yet.
func (j *job) writeWithCurrentMetadata(ctx context.Context) error {
	if err := j.awaitCurrent(ctx); err != nil {
		return err
	}
	return j.writeBatch(ctx)
}

func (j *job) writeTo(ctx context.Context, t *meta.Topic, o oversized) error {
	maxBytes := min(int(t.Config.MaxMessageBytes), maxBatchBytes)
	reserved, err := j.memory.reserve(ctx, j.user, j.group, j.largestBatch(maxBytes))
	if err != nil {
		return err
	}
	defer reserved.shrink(0)
	b, err := j.build(maxBytes, o)
	if err != nil {
		return err
	}
	reserved.shrink(max(len(b), minReservedBytes))
	compressed := b.Codec() != batch.None
	if compressed && len(b) > maxBytes {
		return errTooLarge
	}
	err = j.produce(t, b)
	if compressed && errors.Is(err, errUnusable) { // the topic has another codec, or limits the decompressed size
		return errTooLarge
	}
	if err != nil {
		return err
	}
	j.Written.Add(int64(b.Count()))
	j.advance(int64(b.Count()))
	return nil
}

// largestBatch returns the memory to reserve before a batch is built.
func (j *job) largestBatch(maxBytes int) int {
	cfg := &j.opts.Image().GroupConfig(j.group).Share
	if cfg.DeadLetterCopyRecord || cfg.DeadLetterCopyHeaders {
		return max(maxBytes, 2*targetBatchBytes) // the source is read too
	}
	return targetBatchBytes
}

// topic returns the group's dead-letter topic, and creates it if that is allowed.
func (j *job) topic() (*meta.Topic, error) {
	im := j.opts.Image()
	name, prefix := im.GroupConfig(j.group).Share.DeadLetterTopic, im.Config.Groups.DeadLetterPrefix
	t := im.Topic(name)
	switch {
	case name == "":
		return nil, fmt.Errorf("%w: the group no longer has one", errUnusable)
	case !strings.HasPrefix(name, prefix) || strings.HasPrefix(name, "__"):
		return nil, fmt.Errorf("%w: the name %s must begin with %q and not with __", errUnusable, name, prefix)
	case t == nil && im.Config.Groups.DeadLetterAutoCreate:
		return j.create(name)
	case t == nil:
		return nil, fmt.Errorf("%w: %s does not exist", errUnusable, name)
	case !t.Config.DeadLetterEnabled:
		return nil, fmt.Errorf("%w: %s does not have %s=true", errUnusable, name, enableConfig)
	}
	return t, nil
}

// enableConfig is the topic config that allows share groups to write to a topic.
const enableConfig = "errors.deadletterqueue.group.enable"

func (j *job) create(name string) (*meta.Topic, error) {
	req := &kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: name, NumPartitions: -1, ReplicationFactor: -1,
		Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: enableConfig, Value: kmsg.StringPtr("true")}},
	}}}
	code := j.opts.Forward(req).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode
	switch {
	case j.opts.Image().Topic(name) != nil:
		return j.topic()
	case code == kerr.InvalidTopicException.Code:
		return nil, fmt.Errorf("%w: %s is not a valid name", errUnusable, name)
	}
	return nil, fmt.Errorf("create topic %s: error code %d", name, code)
}

// produce returns nil when b is committed in t. It waits for the call even if the job is cancelled, because the call holds b.
func (j *job) produce(t *meta.Topic, b batch.Batch) error {
	index := j.source.Index % int32(len(t.Partitions))
	if t.Partitions[index].Leader < 0 {
		return fmt.Errorf("produce to %s-%d: %w", t.Name, index, kerr.LeaderNotAvailable)
	}
	err := data.ProduceTo(context.Background(), j.opts.Call, t, index, b)
	switch err {
	case nil:
		return nil
	case kerr.InvalidRecord, kerr.MessageTooLarge, kerr.RecordListTooLarge: // for example, no key in a compacted topic
		err = fmt.Errorf("%w: %w", errUnusable, err)
	}
	return fmt.Errorf("produce to %s-%d: %w", t.Name, index, err)
}
