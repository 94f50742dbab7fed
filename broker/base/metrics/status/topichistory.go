//go:build linux

package status

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"millrace/broker/base/extension"
	"millrace/broker/base/metrics"
)

const (
	// maxFollowedTopics bounds the topics with a history and with series on /metrics.
	maxFollowedTopics = 1000
	// maxReplacements bounds the topics that give way to busier ones in one TopicInterval, because each makes new series.
	maxReplacements = 5
	// meanWeight is the weight of one TopicInterval in the mean traffic of a topic, which thus covers about five minutes.
	meanWeight = 1.0 / 30
)

type followedTopic struct {
	total, recent amounts // since the topic has been followed, and since the last point
	meanBytes     float64 // per second
	points        []TopicPoint
}

// topicHistories keeps the totals and the last hour of the busiest topics. It has no clock and no lock.
type topicHistories struct {
	followed    map[string]*followedTopic
	omitted     map[string]amounts // the other topics with traffic since the last point
	lastOmitted int
	first, last time.Time // of the points
}

func (h *topicHistories) add(traffic map[string]amounts) {
	if h.followed == nil {
		h.followed, h.omitted = map[string]*followedTopic{}, map[string]amounts{}
	}
	for name, a := range traffic {
		if h.followed[name] == nil && len(h.followed) < maxFollowedTopics {
			h.followed[name] = &followedTopic{}
		}
		if t := h.followed[name]; t != nil {
			t.total, t.recent = t.total.plus(a), t.recent.plus(a)
		} else {
			h.omitted[name] = h.omitted[name].plus(a)
		}
	}
}

// endInterval adds a point to each topic with traffic, and forgets the topics that no longer exist.
func (h *topicHistories) endInterval(at time.Time, exists func(topic string) bool) {
	seconds, now := TopicInterval.Seconds(), at.Truncate(TopicInterval)
	if h.first.IsZero() {
		h.first = now
	} else {
		seconds = max(at.Sub(h.last).Seconds(), Interval.Seconds())
	}
	h.last = at
	maps.DeleteFunc(h.followed, func(name string, _ *followedTopic) bool { return !exists(name) })
	rate := func(n int64) float32 { return float32(float64(n) / seconds) }
	for _, t := range h.followed {
		a := t.recent
		t.recent, t.meanBytes = amounts{}, t.meanBytes+(float64(a.bytes())/seconds-t.meanBytes)*meanWeight
		if a.bytes() > 0 {
			t.points = appendRecent(t.points, TopicPoint{now.Unix(), rate(a.bytesIn), rate(a.bytesOut), rate(a.recordsIn), rate(a.recordsOut)})
		} else if len(after(t.points, now.Add(-Retention).Unix())) == 0 {
			t.points = nil
		}
	}
	h.replace(seconds)
	h.lastOmitted = len(h.omitted)
	clear(h.omitted)
}

// replace follows some omitted topics in place of others that have less than half their traffic.
func (h *topicHistories) replace(seconds float64) {
	if len(h.omitted) == 0 {
		return
	}
	busy := slices.SortedFunc(maps.Keys(h.omitted), func(a, b string) int { return cmp.Compare(h.omitted[b].bytes(), h.omitted[a].bytes()) })
	quiet := slices.SortedFunc(maps.Keys(h.followed), func(a, b string) int { return cmp.Compare(h.followed[a].meanBytes, h.followed[b].meanBytes) })
	for i := range min(len(busy), len(quiet), maxReplacements) {
		if rate := float64(h.omitted[busy[i]].bytes()) / seconds; h.followed[busy[i]] == nil && rate > 2*h.followed[quiet[i]].meanBytes {
			delete(h.followed, quiet[i])
			h.followed[busy[i]] = &followedTopic{total: h.omitted[busy[i]], meanBytes: rate}
			delete(h.omitted, busy[i])
		}
	}
}

// span returns History.From and History.To for a history whose first and last points have the given times.
func (q TopicQuery) span(first, last time.Time) (from, to int64) {
	last = last.Truncate(TopicInterval)
	return max(first.Unix(), last.Add(-min(max(q.History, 0), Retention).Truncate(TopicInterval)).Unix()), last.Unix()
}

func (h *topicHistories) report(topic string, q TopicQuery) (out TopicHistory) {
	if h.first.IsZero() {
		return out
	}
	out.From, out.To = q.span(h.first, h.last)
	if t := h.followed[topic]; t != nil {
		out.Points = slices.Clone(after(t.points, out.From-1))
	} else {
		out.Omitted = h.lastOmitted > 0
	}
	return out
}

// AnswerTopic serves TopicCall.
func (r *Recorder) AnswerTopic(req *extension.Request, q TopicQuery) (TopicHistory, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.topics.report(req.Name, q), nil
}

type topicTotals struct {
	byTopic map[string]amounts
	omitted int64
}

func (r *Recorder) totals() topicTotals {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := topicTotals{make(map[string]amounts, len(r.topics.followed)), int64(r.topics.lastOmitted)}
	for name, t := range r.topics.followed {
		all.byTopic[name] = t.total
	}
	return all
}

// Metrics returns the traffic of each topic.
func (r *Recorder) Metrics() []metrics.Metric {
	return metrics.OncePerScrape(r.totals, func(read func() topicTotals) []metrics.Metric {
		row := func(name, help string, value func(amounts) int64) metrics.Metric {
			return metrics.Metric{Name: name, Help: help, Kind: metrics.Counter, Labels: []string{"topic"}, Read: func(emit func(float64, ...string)) {
				for topic, a := range read().byTopic {
					emit(float64(value(a)), topic)
				}
			}}
		}
		return []metrics.Metric{
			row("topic_produced_bytes_total", "Bytes of batches that producers have appended to a topic.", func(a amounts) int64 { return a.bytesIn }),
			row("topic_produced_records_total", "Records that producers have appended to a topic.", func(a amounts) int64 { return a.recordsIn }),
			row("topic_fetched_bytes_total", "Bytes of a topic that were sent to consumers.", func(a amounts) int64 { return a.bytesOut }),
			row("topic_fetched_records_total", "Records of a topic that were sent to consumers. Estimated for large fetches and for those from disk.",
				func(a amounts) int64 { return a.recordsOut }),
			metrics.Value("topics_without_metrics", "Topics with traffic that have no series of their own, because this broker reports only the busiest 1,000.",
				metrics.Gauge, func() int64 { return read().omitted }),
		}
	})
}
