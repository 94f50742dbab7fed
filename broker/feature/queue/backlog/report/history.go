package report

import (
	"context"
	"time"

	"millrace/broker/base/extension"
	"millrace/broker/base/metrics/status"
	"millrace/net/wait"
)

// RecordHistory measures the queues at each multiple of status.TopicInterval, until ctx ends.
func (s *Service) RecordHistory(ctx context.Context) {
	for {
		next := time.Now().Truncate(status.TopicInterval).Add(status.TopicInterval)
		if !wait.Sleep(ctx.Done(), time.Until(next)) {
			return
		}
		select {
		case <-s.measure():
			// A slow measurement also stands for the ticks that it has missed, which a plot would otherwise show as an empty queue.
			for at := next; at.Before(next.Add(status.Retention)) && !at.After(time.Now()); at = at.Add(status.TopicInterval) {
				s.record(at, *s.queues.latest.Load())
			}
		case <-ctx.Done():
			return
		}
	}
}

func (s *Service) record(at time.Time, queues []queue) {
	points := make(map[string]status.QueuePoint, len(queues))
	for _, q := range queues {
		points[q.name] = status.QueuePoint{
			Ready: float32(q.Ready), Locked: float32(q.Locked), Retrying: float32(q.Retrying), Delayed: float32(q.Delayed),
			Delivered: float32(q.DeliveryRate), Accepted: float32(q.AcceptRate), Failed: float32(q.FailureRate), Unknown: q.unknown,
		}
	}
	im := s.opts.Image()
	s.history.Record(at, points, func(name string) bool { return im.Topic(name) != nil })
}

// AnswerHistory serves status.QueueCall.
func (s *Service) AnswerHistory(r *extension.Request, q status.TopicQuery) (status.History[status.QueuePoint], error) {
	if err := s.admit(r); err != nil {
		return status.History[status.QueuePoint]{}, err
	}
	return s.history.Report(r.Name, q), nil
}
