package broker

import (
	"millrace/broker/http"
	"millrace/broker/txn"
)

func transactionMetrics(read func() txn.Stats) []http.Metric {
	type s = txn.Stats
	row := statsMetric("txn_", read)
	return []http.Metric{
		row("ids", "Transactional IDs that this broker coordinates.", http.Gauge, func(s s) int64 { return int64(s.IDs) }),
		row("id_bytes", "Bytes of memory held by transactional IDs, which transactional.ids.max.bytes bounds.", http.Gauge, func(s s) int64 { return s.IDBytes }),
		row("loading_partitions", "Partitions of __transaction_state that are being loaded.", http.Gauge, func(s s) int64 { return int64(s.Loading) }),
		row("open", "Transactions that are ongoing or wait for their markers.", http.Gauge, func(s s) int64 { return int64(s.Open) }),
		{Name: "txn_oldest_open_seconds", Help: "Age of the oldest open transaction, or 0.", Kind: http.Gauge, Read: func(emit func(float64, ...string)) {
			emit(read().OldestOpen.Seconds())
		}},
		row("commits_total", "Transactions committed.", http.Counter, func(s s) int64 { return s.Commits }),
		row("aborts_total", "Transactions aborted, including those that timed out.", http.Counter, func(s s) int64 { return s.Aborts }),
		row("timeouts_total", "Transactions that timed out.", http.Counter, func(s s) int64 { return s.Timeouts }),
		row("marker_retries_total", "Attempts to write transaction markers that failed and were repeated.", http.Counter, func(s s) int64 { return s.MarkerRetries }),
	}
}
