package report

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"millrace/broker/api/share"
	"millrace/broker/base/extension/counts"
	"millrace/broker/base/metrics"
	"millrace/broker/node/replica"
	"millrace/net/server"
)

const (
	// maxQueueSeries bounds the queues on /metrics, whose number clients control. Each has 13 series.
	maxQueueSeries = 1000
	// scrapeWait is how long a scrape waits for new counts before it takes the previous ones.
	scrapeWait = time.Second
)

// queue is the sum over the partitions of a queue that this broker leads.
type queue struct {
	name string
	counts.Count
	unknown bool // a partition could not be counted
	totals  share.Totals
}

// measured is the result of one measurement.
type measured struct {
	queues  []queue
	omitted int64
}

// queueMeasurement lets scrapes and the history share the one measurement that may be in progress.
type queueMeasurement struct {
	followed *replica.TopicSet // owned by the goroutine that measures

	running singleflight.Group
	latest  atomic.Pointer[[]queue] // nil until the first one has ended
}

// measure starts a measurement unless one is in progress. The channel receives a value when s.queues.latest has its result.
func (s *Service) measure() <-chan singleflight.Result {
	return s.queues.running.DoChan("", func() (any, error) {
		s.queues.latest.Store(new(s.measureQueues()))
		return nil, nil
	})
}

func (s *Service) scrape() measured {
	select {
	case <-s.measure():
	case <-time.After(scrapeWait):
	}
	queues := *cmp.Or(s.queues.latest.Load(), new([]queue))
	shown := min(len(queues), maxQueueSeries)
	return measured{queues[:shown], int64(len(queues) - shown)}
}

// measureQueues returns the queues that this broker leads a part of, the most important first.
func (s *Service) measureQueues() []queue {
	followed := s.queues.followed
	followed.Update(s.opts.Image())
	var queues []queue
	var questions []counts.Question
	var owners []int // for each question, the index of its queue
	for _, t := range followed.Topics {
		q, before := queue{name: t.Name}, len(questions)
		for i, p := range t.Partitions {
			// The totals include partitions that have moved away, because a counter must not fall.
			for e, n := range s.opts.Shares.Activity(t.Name, t.ID, int32(i)).Totals {
				q.totals[e] += n
			}
			if p.Leader == followed.Image.NodeID {
				questions, owners = append(questions, counts.Question{Topic: t.Name, Partition: int32(i), ShareGroup: t.Name}), append(owners, len(queues))
			}
		}
		if len(questions) > before {
			queues = append(queues, q)
		}
	}
	for some := range slices.Chunk(questions, counts.MaxQuestions) {
		counted, _ := s.count(server.Client{}, counts.Query{Questions: some})
		for i, c := range counted {
			q := &queues[owners[i]]
			q.Add(c)
			q.unknown = q.unknown || c.ErrorCode != 0
		}
		owners = owners[len(some):]
	}
	// Names break ties, so that the same series stay from one scrape to the next.
	slices.SortFunc(queues, func(a, b queue) int {
		return cmp.Or(cmp.Compare(b.OldestAgeMs/60_000, a.OldestAgeMs/60_000),
			cmp.Compare(b.totals[share.Delivered], a.totals[share.Delivered]), cmp.Compare(b.Lag(), a.Lag()), cmp.Compare(a.name, b.name))
	})
	return queues
}

// Metrics returns the metrics of each queue, and those of counting.
func (s *Service) Metrics() []metrics.Metric {
	return append(metrics.OncePerScrape(s.scrape, metricRows), s.opts.Counter.Metrics()...)
}

func metricRows(read func() measured) []metrics.Metric {
	row := func(name, help string, kind metrics.Kind, label string, values func(q *queue, emit func(float64, ...string))) metrics.Metric {
		m := metrics.Metric{Name: name, Help: help, Kind: kind, Labels: []string{"queue"}}
		if label != "" {
			m.Labels = append(m.Labels, label)
		}
		m.Read = func(emit func(float64, ...string)) {
			for _, q := range read().queues {
				if kind == metrics.Counter || !q.unknown {
					values(&q, emit)
				}
			}
		}
		return m
	}
	return []metrics.Metric{
		row("queue_jobs", "Jobs in the partitions of a queue that this broker leads. The state is ready, blocked, locked, retrying, dead_lettering or delayed. "+
			"A dead_lettering job has failed or expired, and has no dead letter yet. Absent while unknown.",
			metrics.Gauge, "state", func(q *queue, emit func(float64, ...string)) {
				emit(float64(q.Ready-q.Blocked), q.name, "ready")
				emit(float64(q.Blocked), q.name, "blocked")
				emit(float64(q.Locked), q.name, "locked")
				emit(float64(q.Retrying), q.name, "retrying")
				emit(float64(q.DeadLettering), q.name, "dead_lettering")
				emit(float64(q.Delayed), q.name, "delayed")
			}),
		row("queue_oldest_job_age_seconds", "Age of the oldest job of a queue that is ready, blocked, locked or retrying, or 0. "+
			"A lower bound if the job is only in remote storage. Absent while unknown.",
			metrics.Gauge, "", func(q *queue, emit func(float64, ...string)) {
				if !q.AgeUnknown() {
					emit(float64(q.OldestAgeMs)/1000, q.name)
				}
			}),
		row("queue_deliveries_total", "Jobs of a queue that were delivered, including redeliveries.",
			metrics.Counter, "", func(q *queue, emit func(float64, ...string)) { emit(float64(q.totals[share.Delivered]), q.name) }),
		row("queue_acknowledgements_total", "Deliveries of a queue that have ended. The outcome is accepted, released, rejected or lock_expired.",
			metrics.Counter, "outcome", func(q *queue, emit func(float64, ...string)) {
				emit(float64(q.totals[share.Accepted]), q.name, "accepted")
				emit(float64(q.totals[share.Released]), q.name, "released")
				emit(float64(q.totals[share.Rejected]), q.name, "rejected")
				emit(float64(q.totals[share.LockExpired]), q.name, "lock_expired")
			}),
		row("queue_dead_letters_total", "Jobs of a queue that were written to its dead-letter topic.",
			metrics.Counter, "", func(q *queue, emit func(float64, ...string)) { emit(float64(q.totals[share.DeadLettered]), q.name) }),
		metrics.Value("queues_without_metrics", "Queues that have no series of their own, because this broker leads more than 1,000.",
			metrics.Gauge, func() int64 { return read().omitted }),
	}
}
