package telemetry

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/segment/batch"
)

// acceptedCodecs is in the order of preference.
var acceptedCodecs = []int8{int8(batch.Zstd), int8(batch.LZ4), int8(batch.Gzip), int8(batch.Snappy)}

// GetTelemetrySubscriptions handles the GetTelemetrySubscriptions request (key 71, version 0). It gives a new client its
// instance ID.
func (s *Service) GetTelemetrySubscriptions(c server.Client, req *kmsg.GetTelemetrySubscriptionsRequest) *kmsg.GetTelemetrySubscriptionsResponse {
	resp := req.ResponseKind().(*kmsg.GetTelemetrySubscriptionsResponse)
	id := meta.ID(req.ClientInstanceID)
	if id.IsZero() {
		id = meta.NewID()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	im, now := s.image(), time.Now()
	in := s.instances.touch(id, c, s.subscriptions.of(im, id, c), now)
	if !in.admitGet(now) {
		resp.ErrorCode = kerr.ThrottlingQuotaExceeded.Code
		return resp
	}
	resp.ClientInstanceID, resp.SubscriptionID = id, in.subscription.id
	resp.PushIntervalMillis, resp.RequestedMetrics = int32(in.subscription.interval.Milliseconds()), in.subscription.prefixes
	resp.AcceptedCompressionTypes, resp.TelemetryMaxBytes, resp.DeltaTemporality = acceptedCodecs, im.Config.TelemetryMaxBytes, true
	return resp
}

func (in *instance) admitGet(now time.Time) bool {
	if !in.mustGet && min(now.Sub(in.lastGet), now.Sub(in.lastPush)) < in.subscription.interval {
		return false
	}
	in.lastGet, in.mayPush, in.mustGet = now, true, false
	return true
}
