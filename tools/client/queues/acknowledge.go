package queues

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/extension/sessionless"
	"millrace/tools/client/admin"
	"millrace/tools/client/records"
)

// Outcome is the result for one receipt.
type Outcome struct {
	// Err is nil if the acknowledgement is stored. After a temporary error or that of the context, it may be stored.
	Err         error
	LockedUntil time.Time // after Extend
}

// Accept finishes jobs. Like the functions below, it returns an Outcome for each receipt, and retries during a failover.
func Accept(ctx context.Context, queue *Leaders, receipts ...string) []Outcome {
	return ack{kind: int8(kgo.AckAccept)}.send(ctx, queue, receipts)
}

// Reason says why an attempt has failed, and may be empty. If the attempt is a job's last, its dead letter gets the first
// MaxReasonBytes of the text.
type Reason string

// MaxReasonBytes is the size beyond which a Reason is truncated.
const MaxReasonBytes = sessionless.MaxReasonBytes

// Release ends attempts that have failed. Each job comes again after its back-off, or is given up after its last attempt.
func Release(ctx context.Context, queue *Leaders, reason Reason, receipts ...string) []Outcome {
	return ack{kind: int8(kgo.AckRelease), reason: reason}.send(ctx, queue, receipts)
}

// Reject gives jobs up, which makes them dead letters.
func Reject(ctx context.Context, queue *Leaders, reason Reason, receipts ...string) []Outcome {
	return ack{kind: int8(kgo.AckReject), reason: reason}.send(ctx, queue, receipts)
}

// Extend makes the locks of jobs end after d from now, or after the queue's lock duration if d is 0.
func Extend(ctx context.Context, queue *Leaders, d time.Duration, receipts ...string) []Outcome {
	return ack{kind: int8(kgo.AckRenew), lock: d}.send(ctx, queue, receipts)
}

// Undo returns jobs that no worker has started. They are available at once, and the attempts do not count.
func Undo(ctx context.Context, queue *Leaders, receipts ...string) []Outcome {
	return ack{kind: sessionless.Undo}.send(ctx, queue, receipts)
}

// ack is a type of acknowledgement, with the lock duration of a renewal or the reason for a failure.
type ack struct {
	kind   int8
	lock   time.Duration
	reason Reason
}

// gap acknowledges an offset that has no record.
var gap = ack{kind: 0}

func (v ack) send(ctx context.Context, queue *Leaders, texts []string) []Outcome {
	outcomes, receipts := make([]Outcome, len(texts)), make([]receipt, len(texts))
	open := map[receipt]bool{}
	for i, text := range texts {
		if receipts[i], outcomes[i].Err = parseReceipt(text); outcomes[i].Err == nil {
			open[receipts[i]] = true
		}
	}
	results := v.sendWithRetries(ctx, queue, slices.Collect(maps.Keys(open)))
	for i, r := range receipts {
		if outcomes[i].Err == nil {
			outcomes[i] = results[r]
		}
	}
	return outcomes
}

// sendWithRetries acknowledges distinct receipts, and repeats those with a temporary error.
func (v ack) sendWithRetries(ctx context.Context, queue *Leaders, open []receipt) map[receipt]Outcome {
	ctx, cancel := context.WithTimeout(ctx, retryFor)
	defer cancel()
	slices.SortFunc(open, func(a, b receipt) int {
		return cmp.Or(cmp.Compare(a.partition, b.partition), cmp.Compare(a.offset, b.offset))
	})
	results := make(map[receipt]Outcome, len(open))
	for again := false; len(open) > 0; again = true {
		known := queue.known.Load()
		topic, err := queue.current(ctx, again || slices.ContainsFunc(open, func(r receipt) bool { return !r.isOf(known) }))
		if err == nil {
			v.sendOnce(ctx, queue.client, topic, open, results)
		} else {
			for _, r := range open {
				results[r] = Outcome{Err: err}
			}
		}
		open = slices.DeleteFunc(open, func(r receipt) bool { return !IsTemporary(results[r].Err) })
		if len(open) > 0 && records.Pause(ctx) != nil {
			break
		}
	}
	return results
}

func (r receipt) isOf(t *records.Topic) bool { return r.topicID == t.ID && t.Has(r.partition) }

// sendOnce sends one request for each leader and token of the sorted receipts, and stores the outcomes in results.
func (v ack) sendOnce(ctx context.Context, client *kgo.Client, topic *records.Topic, receipts []receipt, results map[receipt]Outcome) {
	type destination struct {
		leader int32
		token  token
	}
	requests := map[destination][]receipt{}
	for _, r := range receipts {
		switch {
		case !r.isOf(topic):
			results[r] = Outcome{Err: ErrForeignReceipt}
		case topic.Leaders[r.partition] < 0:
			results[r] = Outcome{Err: kerr.LeaderNotAvailable}
		default:
			to := destination{topic.Leaders[r.partition], r.token}
			requests[to] = append(requests[to], r)
		}
	}
	var mu sync.Mutex
	var sending sync.WaitGroup
	for to, receipts := range requests {
		sending.Go(func() {
			sent := time.Now()
			resp, err := exchange(ctx, client, to.leader, v.request(topic, receipts))
			mu.Lock()
			defer mu.Unlock()
			for _, r := range receipts {
				results[r] = Outcome{Err: err}
				if err == nil {
					results[r] = v.outcome(resp.(*kmsg.ShareAcknowledgeResponse), r, sent)
				}
			}
		})
	}
	sending.Wait()
}

// request returns the request for sorted receipts that have the same token.
func (v ack) request(topic *records.Topic, receipts []receipt) *kmsg.ShareAcknowledgeRequest {
	req := &kmsg.ShareAcknowledgeRequest{
		GroupID: &topic.Name, MemberID: receipts[0].token.memberID(), ShareSessionEpoch: sessionless.Epoch, IsRenewAck: v.kind == int8(kgo.AckRenew),
	}
	if v.lock != 0 {
		sessionless.SetLock(req, v.lock)
	}
	if v.reason != "" {
		sessionless.SetReason(req, string(v.reason))
	}
	t, kinds := kmsg.ShareAcknowledgeRequestTopic{TopicID: topic.ID}, []int8{v.kind}
	for i, r := range receipts {
		if i == 0 || r.partition != receipts[i-1].partition {
			t.Partitions = append(t.Partitions, kmsg.ShareAcknowledgeRequestTopicPartition{Partition: r.partition})
		}
		p := &t.Partitions[len(t.Partitions)-1]
		p.AcknowledgementBatches = append(p.AcknowledgementBatches, kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{
			FirstOffset: r.offset, LastOffset: r.offset, AcknowledgeTypes: kinds,
		})
	}
	req.Topics = append(req.Topics, t)
	return req
}

func (v ack) outcome(resp *kmsg.ShareAcknowledgeResponse, r receipt, sent time.Time) Outcome {
	if err := refusalOf(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return Outcome{Err: err}
	}
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			switch p := &t.Partitions[i]; {
			case p.Partition != r.partition:
			case slices.Contains(sessionless.NotHeld(p), r.offset):
				return Outcome{Err: ErrLockEnded}
			case p.ErrorCode != 0 || v.kind != int8(kgo.AckRenew):
				return Outcome{Err: admin.ResponseError(p.ErrorCode, p.ErrorMessage)}
			default:
				return Outcome{LockedUntil: sent.Add(time.Duration(resp.AcquisitionLockTimeoutMillis) * time.Millisecond)}
			}
		}
	}
	return Outcome{Err: fmt.Errorf("the response lacks partition %d", r.partition)}
}

// refusalOf returns the error of a whole response.
func refusalOf(code int16, message *string) error {
	if code == kerr.ShareSessionNotFound.Code { // the broker does not know sessionless.Epoch
		return admin.WithMessage(kerr.UnsupportedVersion, "the broker is too old for workers without a share consumer; upgrade all nodes, and run `millrace cluster upgrade`")
	}
	return admin.ResponseError(code, message)
}

// exchangeTimeout bounds a request that does not wait for jobs.
const exchangeTimeout = 10 * time.Second

// exchange sends a request and awaits the response even if ctx ends. Otherwise franz-go would close the connection, and
// the responses to other callers of the client would be lost with the jobs in them.
func exchange(ctx context.Context, client *kgo.Client, broker int32, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), exchangeTimeout)
	defer cancel()
	resp, err := client.Broker(int(broker)).Request(ctx, req)
	if _, refused := errors.AsType[*kerr.Error](err); err != nil && !refused && !errors.Is(err, kgo.ErrClientClosed) {
		err = fmt.Errorf("%w: %v", errNoAnswer, err) // the errors of a broker that stops have many forms
	}
	return resp, err
}

var errNoAnswer = admin.WithMessage(kerr.NetworkException, "the partition's leader did not answer")

// IsTemporary reports whether an error of Receive or of an acknowledgement may end by itself, as after a failover.
func IsTemporary(err error) bool {
	if _, gone := errors.AsType[goneError](err); gone || err == nil {
		return false
	}
	return records.IsTemporary(err) || errors.Is(err, context.DeadlineExceeded)
}
