package telemetry

import (
	"container/list"
	"sync"
	"time"

	"millrace/broker/meta"
	"millrace/net/fair"
)

// Service handles the telemetry requests of one broker.
type Service struct {
	image func() *meta.Image

	// decoding admits one push at a time. A decoded message can be a hundred times larger than its bytes.
	decoding *fair.Semaphore

	mu            sync.Mutex // guards the fields below and every instance
	subscriptions subscriptions
	instances     instances
	counts        Stats // only the counters
}

// New returns a Service without clients.
func New(image func() *meta.Image) *Service {
	return &Service{image: image, decoding: fair.NewSemaphore(1, 1), instances: instances{byID: map[meta.ID]*instance{}, byAge: map[fair.User]*list.List{}}}
}

// Stats describes the telemetry that a broker has received.
type Stats struct {
	Instances, Series                     int64
	Pushes, RejectedPushes, DroppedPoints int64
}

// Stats returns the current values.
func (s *Service) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.instances.expire(time.Now())
	stats := s.counts
	stats.Instances, stats.Series = int64(len(s.instances.byID)), s.instances.series.Total()
	return stats
}

// Sample is the latest value of one series of a client. Its strings are valid UTF-8.
type Sample struct {
	Series
	InstanceID, ClientID, Software string
	Value                          float64
}

// Samples returns the series of all clients. No two have the same Series and InstanceID.
func (s *Service) Samples() []Sample {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.instances.expire(time.Now())
	samples := make([]Sample, 0, s.instances.series.Total())
	for _, in := range s.instances.byID {
		if len(in.values) == 0 {
			continue
		}
		id := in.id.String()
		for series, value := range in.values {
			samples = append(samples, Sample{series, id, in.clientID, in.software, value})
		}
	}
	return samples
}
