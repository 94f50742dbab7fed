package txn

import (
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/broker/api/coordinator"
	"millrace/broker/meta"
	"millrace/net/wait"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	writeTxnMarkersVersion = 2

	// maxMarkersPerRequest bounds the transactions of one request.
	maxMarkersPerRequest = 256

	// markerWarningAttempts is the number of failed attempts between warnings. A failover takes fewer.
	markerWarningAttempts = 120
)

// The backoff between the attempts to write a marker doubles within these bounds.
var markerBackoff = wait.Backoff{First: 5 * time.Millisecond, Max: 250 * time.Millisecond}

// markerJob is the writing of one prepared transaction's markers.
type markerJob struct {
	id         string
	marker     kmsg.WriteTxnMarkersRequestMarker // without topics
	partitions partitionSet
	sequence   uint64 // set by markerSender.start
	done       func() // called once, without a lock, when every partition has its marker

	unwritten atomic.Int64 // the number of partitions that lack the marker
	cancelled atomic.Bool  // this broker is no longer the coordinator
}

func newMarkerJob(id string, m metadata, coordinatorEpoch int32, done func()) *markerJob {
	j := &markerJob{id: id, partitions: m.partitions, done: done, marker: kmsg.WriteTxnMarkersRequestMarker{
		ProducerID: m.producerID, ProducerEpoch: m.epoch, Committed: m.state == prepareCommit,
		CoordinatorEpoch: coordinatorEpoch, TransactionVersion: m.version,
	}}
	j.unwritten.Store(int64(len(m.partitions)))
	return j
}

// written counts n more partitions as having the marker.
func (j *markerJob) written(n int) {
	if n > 0 && j.unwritten.Add(-int64(n)) == 0 {
		j.done()
	}
}

// delivery is one attempt to write a job's marker to some of its partitions.
type delivery struct {
	job          *markerJob
	partitions   partitionSet
	failures     int     // of earlier attempts
	leaderEpochs []int32 // of partitions; set by locate
}

// markerSender sends markers to the leaders of their partitions until they are written.
//
// It does not limit the requests in flight to a broker. A marker would otherwise wait for the flush of the previous
// request before its own, and one partition without enough replicas would hold up all transactions.
type markerSender struct {
	topics   coordinator.Topics
	listener string
	caller   coordinator.Caller
	log      *slog.Logger
	// after runs f on another goroutine after a delay.
	after func(delay time.Duration, f func())

	id      uint64 // markerAttempt.sender
	jobs    atomic.Uint64
	retries atomic.Int64

	mu    sync.Mutex
	queue []delivery // first attempts; a call of sendQueued is scheduled if it is not empty
}

// start begins a job. It does not block, and does not call the job's done before it returns.
func (s *markerSender) start(j *markerJob) {
	j.sequence = s.jobs.Add(1)
	if len(j.partitions) == 0 {
		s.after(0, j.done)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.queue = append(s.queue, delivery{job: j, partitions: j.partitions}); len(s.queue) == 1 {
		s.after(0, s.sendQueued)
	}
}

func (s *markerSender) sendQueued() {
	s.mu.Lock()
	queue := s.queue
	s.queue = nil
	s.mu.Unlock()
	for deliveries := range slices.Chunk(queue, maxMarkersPerRequest) {
		s.send(deliveries...)
	}
}

// send sends one request to each broker that leads some of the partitions.
func (s *markerSender) send(deliveries ...delivery) {
	byLeader := map[int32][]delivery{}
	for _, d := range deliveries {
		if d.job.cancelled.Load() {
			continue
		}
		led, leaderless, deleted := s.locate(d)
		for leader, part := range led {
			byLeader[leader] = append(byLeader[leader], part)
		}
		s.retry(d, leaderless, kerr.LeaderNotAvailable)
		d.job.written(deleted)
	}
	for leader, deliveries := range byLeader {
		s.caller.Call(leader, s.request(deliveries), func(resp kmsg.Response, err error) {
			answer, _ := resp.(*kmsg.WriteTxnMarkersResponse)
			for _, d := range deliveries {
				if err != nil {
					s.retry(d, d.partitions, err)
				} else {
					s.answered(d, answer)
				}
			}
		})
	}
}

// locate splits d by the leaders of its partitions, and counts those that no longer exist. A partition that the metadata
// lacks is not just too new for it: no record is accepted before the coordinator knows its topic by ID.
func (s *markerSender) locate(d delivery) (led map[int32]delivery, leaderless partitionSet, deleted int) {
	led = map[int32]delivery{}
	for _, p := range d.partitions {
		if !exists(s.topics, p) {
			deleted++
		} else if leader, ok := s.topics.Leader(p.Topic, p.Partition, s.listener); ok {
			part := led[leader.ID]
			led[leader.ID] = delivery{d.job, append(part.partitions, p), d.failures, append(part.leaderEpochs, leader.LeaderEpoch)}
		} else {
			leaderless = append(leaderless, p)
		}
	}
	return led, leaderless, deleted
}

func exists(topics coordinator.Topics, p meta.TopicPartition) bool {
	n, _ := topics.PartitionCount(p.Topic)
	return p.Partition >= 0 && p.Partition < n
}

// isView reports whether a topic exists without partitions of its own.
func isView(topics coordinator.Topics, topic string) bool {
	n, ok := topics.PartitionCount(topic)
	return ok && n == 0
}

func (s *markerSender) request(deliveries []delivery) *kmsg.WriteTxnMarkersRequest {
	req := &kmsg.WriteTxnMarkersRequest{Version: writeTxnMarkersVersion}
	for _, d := range deliveries {
		m, epochs := d.job.marker, d.leaderEpochs
		for topic, partitions := range d.partitions.byTopic {
			t := kmsg.WriteTxnMarkersRequestMarkerTopic{Topic: topic, Partitions: partitions}
			id, _ := s.topics.TopicID(topic)
			t.UnknownTags.Set(topicIDTag, id[:])
			if m.TransactionVersion < bumpingVersion {
				t.UnknownTags.Set(attemptTag, markerAttempt{s.id, d.job.sequence, epochs[:len(partitions)]}.encode())
			}
			m.Topics, epochs = append(m.Topics, t), epochs[len(partitions):]
		}
		req.Markers = append(req.Markers, m)
	}
	return req
}

// answered retries the partitions of d that resp does not confirm.
//
// That includes TRANSACTION_COORDINATOR_FENCED, which means that this broker has been replaced as the coordinator. The
// job is cancelled when the broker learns of that.
func (s *markerSender) answered(d delivery, resp *kmsg.WriteTxnMarkersResponse) {
	var written []meta.TopicPartition
	var cause error = kerr.UnknownServerError // for a partition that resp omits
	for _, m := range resp.Markers {
		if m.ProducerID != d.job.marker.ProducerID {
			continue
		}
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				switch p.ErrorCode {
				case kerr.InvalidProducerEpoch.Code:
					// The partition has seen a later epoch, so it holds nothing of this transaction that is still open.
					s.log.Warn("skipped a transaction marker because the partition has a newer producer epoch",
						"transactional_id", coordinator.TruncateForLog(d.job.id), "topic", t.Topic, "partition", p.Partition)
					fallthrough
				case 0:
					written = append(written, meta.TopicPartition{Topic: t.Topic, Partition: p.Partition})
				default:
					cause = kerr.ErrorForCode(p.ErrorCode)
				}
			}
		}
	}
	failed := slices.DeleteFunc(slices.Clone(d.partitions), newPartitionSet(written).contains)
	s.retry(d, failed, cause)
	d.job.written(len(d.partitions) - len(failed))
}

// retry sends d's marker to partitions again after a backoff. The retry gets requests of its own, so that a partition
// that never answers cannot fail the other transactions of its request a second time.
func (s *markerSender) retry(d delivery, partitions partitionSet, cause error) {
	if len(partitions) == 0 || d.job.cancelled.Load() {
		return
	}
	s.retries.Add(1)
	backoff := markerBackoff.Delay(d.failures)
	d.partitions, d.failures = partitions, d.failures+1
	if d.failures%markerWarningAttempts == 0 {
		s.log.Warn("failed to write a transaction marker; retrying", "transactional_id", coordinator.TruncateForLog(d.job.id),
			"topic", partitions[0].Topic, "partition", partitions[0].Partition, "attempts", d.failures, "err", cause)
	}
	s.after(backoff, func() { s.send(d) })
}
