package share

import (
	"millrace/broker/api/share/outcome"
	"millrace/broker/base/metrics"
)

// Metrics returns the metrics of share sessions and share partitions.
func (s *Service) Metrics() []metrics.Metric { return metrics.OncePerScrape(s.Stats, metricRows) }

func metricRows(read func() Stats) []metrics.Metric {
	row := metrics.Fields("share_", read)
	return []metrics.Metric{
		row("sessions", "Share sessions, which group.share.max.share.sessions bounds.", metrics.Gauge, func(s Stats) int64 { return s.Sessions }),
		row("refused_sessions_total", "Share sessions refused because of that limit.", metrics.Counter, func(s Stats) int64 { return s.RefusedSessions }),
		row("partitions", "Share partitions that this broker has loaded: one for each group and partition.", metrics.Gauge, func(s Stats) int64 { return s.Partitions }),
		row("full_partitions", "Share partitions whose unfinished records have reached share.partition.max.record.locks, or the limit of records in back-off.", metrics.Gauge, func(s Stats) int64 { return s.FullWindows }),
		row("waiting_fetches", "ShareFetch requests that wait for records.", metrics.Gauge, func(s Stats) int64 { return s.WaitingFetches }),
		row("locked_records", "Records that are acquired and not yet acknowledged.", metrics.Gauge, func(s Stats) int64 { return s.Locked }),
		row("backoff_records", "Records that wait for their next delivery because of share.retry.backoff.ms.", metrics.Gauge, func(s Stats) int64 { return s.BackingOff }),
		row("blocked_records", "Records that wait for an earlier record with their key, because of share.ordered.", metrics.Gauge, func(s Stats) int64 { return s.Blocked }),
		row("blocked_partitions", "Share partitions with so many blocked records that the records of other keys wait too.", metrics.Gauge, func(s Stats) int64 { return s.StalledWindows }),
		row("archiving_records", "Records that a share group has given up, and whose dead letters are not written yet. "+
			"Expired records count only once the group has reached them.", metrics.Gauge, func(s Stats) int64 { return s.Archiving }),
		row("fetched_bytes_total", "Bytes of record batches sent to share consumers.", metrics.Counter, func(s Stats) int64 { return s.FetchedBytes }),
		row("acquired_records_total", "Records delivered to share consumers, including redeliveries.", metrics.Counter, func(s Stats) int64 { return s.Acquired }),
		row("accepted_records_total", "Records that share consumers accepted.", metrics.Counter, func(s Stats) int64 { return s.Accepted }),
		row("released_records_total", "Records that share consumers released.", metrics.Counter, func(s Stats) int64 { return s.Released }),
		row("rejected_records_total", "Records that share consumers rejected.", metrics.Counter, func(s Stats) int64 { return s.Rejected }),
		row("renewed_records_total", "Record locks that share consumers renewed.", metrics.Counter, func(s Stats) int64 { return s.Renewed }),
		row("expired_records_total", "Record locks that timed out.", metrics.Counter, func(s Stats) int64 { return s.Expired }),
		row("decoded_records_total", "Records decoded because of a delay, TTL, filter, priority or order by key. A record may be decoded several times.", metrics.Counter, func(s Stats) int64 { return s.Decoded }),
		row("filtered_records_total", "Records that share.filter has excluded.", metrics.Counter, func(s Stats) int64 { return s.Filtered }),
		row("past_ttl_records_total", "Records given up because their TTL had passed.", metrics.Counter, func(s Stats) int64 { return s.PastTTL }),
		row("mixed_priority_responses_total", "Responses that were filled up with lower priorities, because higher ones kept arriving.", metrics.Counter, func(s Stats) int64 { return s.MixedResponses }),
		row("failed_acknowledgements_total", "Acknowledgements for a partition that were answered with an error.", metrics.Counter, func(s Stats) int64 { return s.FailedAcks }),
		row("partition_loads_total", "Share partitions loaded from their coordinator.", metrics.Counter, func(s Stats) int64 { return s.Loads }),
		row("partition_writes_total", "Writes that share partitions sent to their coordinator.", metrics.Counter, func(s Stats) int64 { return s.Writes }),
		row("partition_failures_total", "Share partitions closed because their coordinator fenced them or failed.", metrics.Counter, func(s Stats) int64 { return s.StoreFailures }),
		row("dead_letters_total", "Dead letters written.", metrics.Counter, func(s Stats) int64 { return s.DeadLetters }),
		droppedRow("given_up_records_total", "Records that share groups have lost without accepting them and without a complete dead letter.", read, outcome.Outcome.Lost),
		droppedRow("discarded_records_total", "Records that share groups have dropped on purpose, without a dead letter.", read, outcome.Outcome.Discarded),
		row("waiting_dead_letters", "Those of millrace_share_archiving_records whose dead letters cannot be written at present. "+
			"For all jobs without a dead letter yet, see the state dead_lettering of millrace_queue_jobs.", metrics.Gauge, func(s Stats) int64 { return s.WaitingLetters }),
		row("dead_letter_wait_seconds", "The longest time for which a share partition has been unable to write a dead letter.", metrics.Gauge, func(s Stats) int64 { return s.LetterWaitMs / 1000 }),
		row("dead_letter_retries_total", "Attempts to write dead letters that failed and were repeated.", metrics.Counter, func(s Stats) int64 { return s.DeadLetterRetries }),
	}
}

// droppedRow returns a counter with a series for each name of the selected outcomes, also if it is zero.
func droppedRow(name, help string, read func() Stats, selected func(outcome.Outcome) bool) metrics.Metric {
	return metrics.Metric{Name: "share_" + name, Help: help, Kind: metrics.Counter, Labels: []string{"reason"}, Read: func(emit func(float64, ...string)) {
		dropped, byName := read().Dropped, map[string]int64{}
		for o := range outcome.Count {
			if selected(o) {
				byName[o.String()] += dropped[o]
			}
		}
		for reason, n := range byName {
			emit(float64(n), reason)
		}
	}}
}
