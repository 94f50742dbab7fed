package queues

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/extension/sessionless"
	"millrace/broker/base/extension/workers"
	"millrace/net/fair"
	"millrace/net/wait"
	"millrace/tools/client/admin"
	"millrace/tools/client/records"
)

// MaxJobs is the largest number of jobs that one call receives.
const MaxJobs = sessionless.MaxRecords

const (
	// receiveBytes bounds the records of a response, unless it has only one.
	receiveBytes = 1 << 20
	// failoverWait is how long Receive retries temporary errors, however short its wait.
	failoverWait = 5 * time.Second
	// minWatchInterval bounds the rate of requests if a Watcher keeps reporting jobs that other workers then take.
	minWatchInterval = 5 * time.Millisecond
	// maxWatch is how long Receive waits before it asks for jobs again, which keeps it in the list of workers.
	maxWatch = workers.Timeout / 3
)

// pollBackoff is the pause between the attempts of a Receive that has an error or no Watcher.
var pollBackoff = wait.Backoff{First: 10 * time.Millisecond, Max: 250 * time.Millisecond}

// Job is one delivery of a record of a queue.
type Job struct {
	*kgo.Record
	Attempt int // 1 for the first delivery
	// Receipt names the delivery to Accept, Release, Reject and Extend. It works in any client of the same principal.
	Receipt     string
	LockedUntil time.Time // by this machine's clock, and a little early
}

// ReceiveOptions configures Receive.
type ReceiveOptions struct {
	Max  int           // 1 to MaxJobs; 0 means 1
	Wait time.Duration // for the first job
	// AllMustAnswer makes Receive fail instead of returning no job while some of the partitions fail.
	AllMustAnswer bool
	// Watcher reports a new job at once. Without one, Receive polls.
	Watcher *Watcher
	// Memory, if not nil, is charged for the jobs. The caller releases it.
	Memory *fair.Hold
	// BatchMemory, if not nil, is charged for a response while it is decoded.
	BatchMemory *fair.Hold
}

// Receive locks and returns up to o.Max jobs of the queue, whose topic and share group have the same name. It returns as
// soon as it has one, and returns none if o.Wait passes first. It locks no job that it does not return, unless a
// connection is lost. It fails with a temporary error only if no partition answered its last attempt; see AllMustAnswer. After
// records.ErrUnreadable, one job that is too large has used an attempt, and the caller may go on.
func Receive(ctx context.Context, queue *Leaders, o ReceiveOptions) ([]Job, error) {
	start := time.Now()
	r := receiver{queue: queue, ReceiveOptions: o, first: noLeader}
	for pauses := 0; ; {
		hadFailed := r.failed
		jobs, err := r.pass(ctx)
		if len(jobs) > 0 || err != nil && !IsTemporary(err) {
			return jobs, err
		}
		limit := o.Wait
		if err != nil {
			limit = max(limit, failoverWait)
		}
		left := limit - time.Since(start)
		switch {
		case left <= 0 && r.answered && (err == nil || !o.AllMustAnswer):
			return nil, nil
		case left <= 0 && hadFailed:
			return nil, err
		case left <= 0: // the first error of a long wait, which new metadata or a reloaded share partition may end
		case err != nil || !r.watch(ctx, min(left, maxWatch)):
			wait.Sleep(ctx.Done(), min(pollBackoff.Delay(pauses), left))
			pauses++
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
}

// TryReceive is one attempt of Receive, without a wait and without retries.
func TryReceive(ctx context.Context, queue *Leaders, o ReceiveOptions) ([]Job, error) {
	return (&receiver{queue: queue, ReceiveOptions: o, first: noLeader}).pass(ctx)
}

const noLeader = -1

// receiver is the state of one call of Receive.
type receiver struct {
	ReceiveOptions
	queue    *Leaders
	first    int32     // the leader that is known to have jobs, or noLeader
	failed   bool      // the last pass has had an error, which new metadata may correct
	answered bool      // in the last pass, a partition has had no error
	watched  time.Time // when watch has last begun
}

// watch waits for up to d until a leader may have jobs. It reports false if it cannot tell.
func (r *receiver) watch(ctx context.Context, d time.Duration) (ok bool) {
	if r.Watcher == nil {
		return false
	}
	wait.Sleep(ctx.Done(), minWatchInterval-time.Since(r.watched))
	r.watched = time.Now()
	r.first, ok = r.Watcher.await(ctx, r.queue, d)
	return ok
}

// pass asks the leaders one after the other, until one has jobs. Asking them together could lock more than r.Max.
func (r *receiver) pass(ctx context.Context) ([]Job, error) {
	topic, err := r.queue.current(ctx, r.failed)
	r.failed, r.answered = true, false
	if err != nil {
		return nil, err
	}
	led := partitionsByLeader(topic)
	var failure error
	for _, leader := range r.order(topic) {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		jobs, err := r.fetch(ctx, topic, leader, led[leader])
		if len(jobs) > 0 {
			return jobs, nil
		}
		if failure == nil || err != nil && IsTemporary(failure) {
			failure = err
		}
	}
	if r.failed = failure != nil; r.failed {
		return nil, fmt.Errorf("receive from queue %s: %w", topic.Name, failure)
	}
	return nil, nil
}

func partitionsByLeader(t *records.Topic) map[int32][]int32 {
	led := map[int32][]int32{}
	for p, leader := range t.Leaders {
		led[leader] = append(led[leader], int32(p))
	}
	return led
}

// order returns the leaders so that each partition has the same chance to be read first.
func (r *receiver) order(t *records.Topic) (leaders []int32) {
	if r.first != noLeader && slices.Contains(t.Leaders, r.first) {
		leaders = append(leaders, r.first)
	}
	r.first = noLeader
	for _, p := range rand.Perm(len(t.Leaders)) {
		if !slices.Contains(leaders, t.Leaders[p]) {
			leaders = append(leaders, t.Leaders[p])
		}
	}
	return leaders
}

func fetchRequest(t *records.Topic, token token, partitions []int32) *kmsg.ShareFetchRequest {
	topic := kmsg.ShareFetchRequestTopic{TopicID: t.ID, Partitions: make([]kmsg.ShareFetchRequestTopicPartition, len(partitions))}
	for i, p := range partitions {
		topic.Partitions[i].Partition = p
	}
	return &kmsg.ShareFetchRequest{
		GroupID: &t.Name, MemberID: token.memberID(), ShareSessionEpoch: sessionless.Epoch, MaxBytes: receiveBytes,
		Topics: []kmsg.ShareFetchRequestTopic{topic},
	}
}

// fetch acquires jobs from one leader. It may return jobs together with the error of another partition.
func (r *receiver) fetch(ctx context.Context, t *records.Topic, leader int32, partitions []int32) ([]Job, error) {
	if leader == noLeader {
		return nil, kerr.LeaderNotAvailable
	}
	d := delivery{token: newToken(), topic: t, page: records.Selection{Memory: r.Memory}, unused: map[ack][]receipt{}}
	req := fetchRequest(t, d.token, partitions)
	req.MaxRecords = int32(min(max(r.Max, 1), MaxJobs))
	sent := time.Now()
	answer, err := exchange(ctx, r.queue.client, leader, req)
	if err != nil {
		return nil, err
	}
	resp := answer.(*kmsg.ShareFetchResponse)
	if err := refusalOf(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, err
	}
	d.lockedUntil = sent.Add(time.Duration(resp.AcquisitionLockTimeoutMillis) * time.Millisecond)
	if !r.BatchMemory.TryGrow(batchCost(resp)) {
		d.err = fair.ErrNoMemory
	}
	defer r.BatchMemory.Release()
	failures, failed := map[int16]error{}, 0
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			d.add(ctx, &p)
			if p.ErrorCode != 0 {
				failures[p.ErrorCode], failed = admin.ResponseError(p.ErrorCode, p.ErrorMessage), failed+1
			}
		}
	}
	r.answered = r.answered || failed < len(partitions)
	for v, receipts := range d.unused {
		v.sendWithRetries(context.WithoutCancel(ctx), r.queue, receipts) // after a failure the locks expire
	}
	return d.jobs, cmp.Or(d.err, r.repair(ctx, t, failures))
}

// batchCost returns the memory to reserve for a response. It is capped, so that a batch that is too large fails as unreadable
// and uses up its attempts. A failed reservation would undo the delivery each time.
func batchCost(resp *kmsg.ShareFetchResponse) int64 {
	const free = 64 << 10
	size := 0
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			size += len(p.Records)
		}
	}
	return int64(min(max(size-free, 0), records.MaxBatchBytes))
}

// repair creates the group's state where it is missing. It returns one of the partitions' errors, a permanent one if
// there is any.
func (r *receiver) repair(ctx context.Context, t *records.Topic, failures map[int16]error) error {
	if failures[kerr.GroupIDNotFound.Code] != nil {
		failures[kerr.GroupIDNotFound.Code] = cmp.Or(EnsureGroup(ctx, r.queue.client, t.Name, t.Name), error(kerr.CoordinatorLoadInProgress))
	}
	var found error
	for _, code := range slices.Sorted(maps.Keys(failures)) {
		if found == nil || IsTemporary(found) {
			found = failures[code]
		}
	}
	return found
}

// delivery turns one response into jobs.
type delivery struct {
	token       token
	topic       *records.Topic
	lockedUntil time.Time
	page        records.Selection

	jobs   []Job
	unused map[ack][]receipt // the acquired offsets that have not become jobs
	err    error             // why no further records are decoded
}

func (d *delivery) add(ctx context.Context, p *kmsg.ShareFetchResponseTopicPartition) {
	var offsets []int64
	var attempts []int
	for _, a := range p.AcquiredRecords {
		for offset := a.FirstOffset; offset <= a.LastOffset && len(offsets) < MaxJobs; offset++ {
			offsets, attempts = append(offsets, offset), append(attempts, int(a.DeliveryCount))
		}
	}
	if len(offsets) == 0 {
		return
	}
	before := len(d.page.Records)
	unreadable := false
	if d.err = cmp.Or(d.err, ctx.Err()); d.err == nil {
		d.err = d.page.Add(ctx, d.topic.Name, p.Partition, p.Records, offsets)
		unreadable = errors.Is(d.err, records.ErrUnreadable)
	}
	found := d.page.Records[before:]
	for i, offset := range offsets {
		r, v := receipt{d.topic.ID, d.token, p.Partition, offset}, ack{kind: sessionless.Undo}
		switch {
		case len(found) > 0 && found[0].Offset == offset:
			d.jobs, found = append(d.jobs, Job{found[0], attempts[i], r.String(), d.lockedUntil}), found[1:]
			continue
		case len(found) > 0 || d.err == nil:
			v = gap
		case unreadable: // the attempt counts, so that the record ends as a dead letter and does not stop the queue
			v, unreadable = ack{kind: int8(kgo.AckRelease), reason: Reason(d.err.Error())}, false
		}
		d.unused[v] = append(d.unused[v], r)
	}
}
