package telemetry

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"time"

	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/net/server"
)

// longestInterval is the interval of a client without a subscription. As in Kafka, no subscription extends it.
const longestInterval = 5 * time.Minute

// allMetrics is the prefix that selects every metric.
const allMetrics = "*"

// subscription is the union of the stored subscriptions that match one client.
type subscription struct {
	id       int32
	interval time.Duration
	prefixes []string // sorted
}

func (s *subscription) wants(metric string) bool {
	return slices.ContainsFunc(s.prefixes, func(p string) bool { return p == allMetrics || strings.HasPrefix(metric, p) })
}

// subscriptions caches the stored subscriptions of one image.
type subscriptions struct {
	image  *meta.Image
	stored []*config.ClientMetrics
}

// of returns the subscription of a client.
func (s *subscriptions) of(im *meta.Image, id meta.ID, c server.Client) subscription {
	if s.image != im {
		s.load(im)
	}
	properties := map[string]string{
		config.SelectInstanceID: id.String(), config.SelectClientID: c.ID,
		config.SelectSoftwareName: c.Software, config.SelectSoftwareVersion: c.SoftwareVersion,
		config.SelectSourceAddress: c.Host, config.SelectSourcePort: strconv.Itoa(int(c.Port)),
	}
	union := subscription{interval: longestInterval}
	for _, stored := range s.stored {
		if matches(stored, properties) {
			union.interval = min(union.interval, stored.Interval)
			union.prefixes = append(union.prefixes, stored.Metrics...)
		}
	}
	slices.Sort(union.prefixes)
	if union.prefixes = slices.Compact(union.prefixes); slices.Contains(union.prefixes, allMetrics) {
		union.prefixes = []string{allMetrics}
	}
	union.id = int32(crc32.ChecksumIEEE(fmt.Appendf(id[:], "%d %q", union.interval, union.prefixes)))
	return union
}

func (s *subscriptions) load(im *meta.Image) {
	s.image, s.stored = im, nil
	for _, name := range im.Resources(meta.ClientMetricsResource) {
		// A subscription is invalid only if its regular expression is older than the limits, or comes from Kafka and is
		// not RE2. It matches no client.
		if m, err := config.ResolveClientMetrics(im.Overrides(meta.Resource{Type: meta.ClientMetricsResource, Name: name})); err == nil {
			s.stored = append(s.stored, m)
		}
	}
}

func matches(m *config.ClientMetrics, properties map[string]string) bool {
	for selector, pattern := range m.Match {
		if !pattern.Match(properties[selector]) {
			return false
		}
	}
	return true
}
