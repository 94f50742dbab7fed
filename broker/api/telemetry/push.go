package telemetry

import (
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/segment/batch"
)

// PushTelemetry handles the PushTelemetry request (key 72, version 0).
func (s *Service) PushTelemetry(c server.Client, req *kmsg.PushTelemetryRequest) *kmsg.PushTelemetryResponse {
	resp := req.ResponseKind().(*kmsg.PushTelemetryResponse)
	refusal := s.push(c, req)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.counts.Pushes++
	if refusal != nil {
		s.counts.RejectedPushes++
		resp.ErrorCode = refusal.Code
	}
	return resp
}

func (s *Service) push(c server.Client, req *kmsg.PushTelemetryRequest) *kerr.Error {
	id := meta.ID(req.ClientInstanceID)
	if id.IsZero() {
		return kerr.InvalidRequest
	}
	s.mu.Lock()
	im, now := s.image(), time.Now()
	subscription := s.subscriptions.of(im, id, c)
	in := s.instances.touch(id, c, subscription, now)
	refusal := in.admitPush(req, int(im.Config.TelemetryMaxBytes), now)
	s.mu.Unlock()
	if refusal != nil || len(req.Metrics) == 0 || len(subscription.prefixes) == 0 {
		return refusal
	}

	if err := s.decoding.Acquire(c.Context(), c.User(), 1); err != nil {
		return kerr.RequestTimedOut
	}
	defer s.decoding.Release(c.User(), 1)
	points, dropped, err := decode(batch.Codec(req.CompressionType), req.Metrics, int(im.Config.TelemetryMaxBytes), subscription.wants)
	switch {
	case errors.Is(err, batch.ErrBomb):
		return kerr.TelemetryTooLarge
	case err != nil:
		return kerr.InvalidRecord
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.counts.DroppedPoints += int64(dropped + s.instances.record(in, points, int(im.Config.TelemetryMaxSeries)))
	return nil
}

// admitPush checks a push in the order in which Kafka does.
func (in *instance) admitPush(req *kmsg.PushTelemetryRequest, maxBytes int, now time.Time) *kerr.Error {
	switch {
	case in.terminated:
		return kerr.InvalidRequest
	case req.Terminating:
		in.terminated, in.expires = true, now.Add(minLifetime) // long enough for a scrape of the last values
	case !in.mayPush && now.Sub(in.lastPush) < in.subscription.interval:
		return kerr.ThrottlingQuotaExceeded
	}
	in.lastPush, in.mayPush, in.mustGet = now, false, false
	switch {
	case req.SubscriptionID != in.subscription.id:
		in.mustGet = true
		return kerr.UnknownSubscriptionID
	case batch.Codec(req.CompressionType) != batch.None && !slices.Contains(acceptedCodecs, req.CompressionType):
		in.mustGet = true
		return kerr.UnsupportedCompressionType
	case len(req.Metrics) > maxBytes:
		return kerr.TelemetryTooLarge
	}
	return nil
}
