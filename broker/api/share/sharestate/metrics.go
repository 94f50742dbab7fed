package sharestate

import "millrace/broker/base/metrics"

// Metrics returns the metrics of the share coordinator, and of the client by which its broker reaches the others.
func (s *Service) Metrics(c *Client) []metrics.Metric {
	row := metrics.Fields("share_state_", s.Stats)
	return []metrics.Metric{
		row("partitions", "Share partitions whose state this broker stores.", metrics.Gauge, func(s Stats) int64 { return int64(s.Partitions) }),
		row("bytes", "Bytes of memory held by share state, which share.coordinator.state.max.bytes bounds.", metrics.Gauge, func(s Stats) int64 { return s.Bytes }),
		row("loading_partitions", "Partitions of __share_group_state that are being loaded.", metrics.Gauge, func(s Stats) int64 { return int64(s.Loading) }),
		row("writes_total", "Changes of share state that this broker has accepted as their coordinator.", metrics.Counter, func(s Stats) int64 { return s.Writes }),
		row("fenced_total", "Requests for share state that were refused because of their leader epoch or state epoch.", metrics.Counter, func(s Stats) int64 { return s.Fenced }),
		row("prunings_total", "Deletions of old records from a partition of __share_group_state.", metrics.Counter, func(s Stats) int64 { return s.Prunings }),
		metrics.Value("share_state_retries_total", "Calls to a share coordinator that failed and were repeated.", metrics.Counter, c.Retries),
	}
}
