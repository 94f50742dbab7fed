package broker

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"millrace/broker/data"
	"millrace/broker/group"
	"millrace/broker/http"
	"millrace/broker/logdirs"
	"millrace/net/server"
	"millrace/replication"
	"millrace/segment"
)

// live is the liveness check. It fails when every log dir is offline.
func (b *Broker) live() error {
	var errs []error
	for _, d := range b.dirs.Opened {
		if err := d.Err(); err != nil {
			errs = append(errs, fmt.Errorf("log dir %s: %w", d.Path(), err))
		}
	}
	if len(errs) < len(b.dirs.Opened) {
		return nil
	}
	return errors.Join(errs...)
}

// metrics returns every metric of /metrics.
func (b *Broker) metrics(version string) []http.Metric {
	rows := []http.Metric{{
		Name: "build_info", Help: "Always 1. The version label holds the broker's version.", Kind: http.Gauge, Labels: []string{"version"},
		Read: func(emit func(float64, ...string)) { emit(1, version) },
	}}
	rows = append(rows, b.conditionMetric())
	rows = append(rows, b.storageMetrics()...)
	rows = append(rows, b.authorizationMetrics()...)
	rows = append(rows, b.tls.metrics()...)
	rows = append(rows, clockMetrics(b.clock.Status)...)
	rows = append(rows, http.Value("node_authentication_failures_total", "Connections that claimed to come from a node and were refused.", http.Counter, b.nodes.Refusals))
	rows = append(rows, quorumMetrics(b.meta.Quorum().Status)...)
	rows = append(rows, quotaMetrics(b.quotas.Stats)...)
	if b.controller != nil {
		rows = append(rows, oncePerScrape(b.controller.Stats, controllerMetrics)...)
	}
	if clients := b.controllerClients.Load(); clients != nil {
		rows = append(rows, clients.metrics()...)
	}
	if !b.config.Cluster.IsBroker {
		return append(append(rows, b.logins.metric()), b.costMetrics()...)
	}
	rows = append(rows, networkMetrics(b.server.Stats)...)
	rows = append(rows, b.requestMetrics()...)
	rows = append(rows, http.Value("offline_partitions", "Partitions that could not be opened because their log dir is offline or their files are corrupt.",
		http.Gauge, func() int64 { return max(int64(logdirs.HostedPartitions(b.meta.Image()))-b.data.Stats().Partitions, 0) }))
	rows = append(rows, oncePerScrape(b.data.Stats, dataMetrics)...)
	rows = append(rows, oncePerScrape(b.replicas.Node().Stats, func(read func() replication.Stats) []http.Metric {
		return append(replicationMetrics(read), lastStableMetrics(read, b.clock.Now, b.config.Transactions.MaxTimeoutMs)...)
	})...)
	rows = append(rows, callMetrics(b.calls.Stats)...)
	rows = append(rows, b.cleanerMetrics()...)
	rows = append(rows, b.lookupMetrics()...)
	rows = append(rows, b.queueMetrics()...)
	rows = append(rows, oncePerScrape(b.delay.Stats, delayMetrics)...)
	rows = append(rows, b.logins.metric())
	rows = append(rows, clientMetrics(b.telemetry)...)
	rows = append(rows, oncePerScrape(b.transactions.Stats, transactionMetrics)...)
	rows = append(rows, oncePerScrape(b.shares.Stats, shareMetrics)...)
	rows = append(rows, shareStateMetrics(b.shareCoordinator.Stats, b.shareState.Retries)...)
	rows = append(rows, oncePerScrape(b.lag.Groups, lagMetrics)...)
	return append(rows, oncePerScrape(b.groups.Stats, groupMetrics)...)
}

// oncePerScrape returns metrics that share one call of read in each scrape, for statistics that visit every partition or
// group. A scrape reads the metrics in order, so the first one makes the call.
func oncePerScrape[S any](read func() S, metrics func(read func() S) []http.Metric) []http.Metric {
	var reading sync.Mutex // keeps a concurrent scrape from storing older counters
	var latest atomic.Pointer[S]
	rows := metrics(func() S { return *latest.Load() })
	first := rows[0].Read
	rows[0].Read = func(emit func(float64, ...string)) {
		reading.Lock()
		latest.Store(new(read()))
		reading.Unlock()
		first(emit)
	}
	return rows
}

func networkMetrics(read func() server.Stats) []http.Metric {
	row := statsMetric("net_", read)
	return []http.Metric{
		row("connections", "Open connections.", http.Gauge, func(s server.Stats) int64 { return s.Connections }),
		row("requests_in_flight", "Requests whose response has not been sent yet.", http.Gauge, func(s server.Stats) int64 { return s.InFlight }),
		row("paused_connections", "Connections that are not being read because of backpressure.", http.Gauge, func(s server.Stats) int64 { return s.Paused }),
		row("memory_waiting_connections", "Connections that are not being read because their user holds its share of the request memory.", http.Gauge, func(s server.Stats) int64 { return s.Waiting }),
		row("input_bytes", "Bytes of memory held by unanswered requests.", http.Gauge, func(s server.Stats) int64 { return s.InputBytes }),
		row("output_bytes", "Bytes of memory held by unsent responses, excluding record data.", http.Gauge, func(s server.Stats) int64 { return s.OutputBytes }),
		row("socket_bytes", "Bytes of kernel memory in the queues of client sockets, as last measured.", http.Gauge, func(s server.Stats) int64 { return s.SocketBytes }),
		row("login_bytes", "Estimated bytes of memory held by TLS handshakes and by connections that have yet to log in.", http.Gauge, func(s server.Stats) int64 { return s.LoginBytes }),
		row("tls_handshakes_in_progress", "TLS handshakes in progress.", http.Gauge, func(s server.Stats) int64 { return s.Handshakes }),
		row("tls_handshakes_total", "TLS handshakes completed.", http.Counter, func(s server.Stats) int64 { return s.HandshakesCompleted }),
		row("tls_handshake_failures_total", "TLS handshakes that were refused, broken off or timed out.", http.Counter, func(s server.Stats) int64 { return s.HandshakesFailed }),
		row("accepted_total", "Connections accepted.", http.Counter, func(s server.Stats) int64 { return s.Accepted }),
		row("refused_total", "Connections refused because of a connection limit.", http.Counter, func(s server.Stats) int64 { return s.Refused }),
		row("accept_errors_total", "Failed accept calls, usually for lack of file descriptors.", http.Counter, func(s server.Stats) int64 { return s.AcceptErrors }),
		row("requests_total", "Requests received.", http.Counter, func(s server.Stats) int64 { return s.Requests }),
		row("received_bytes_total", "Bytes received.", http.Counter, func(s server.Stats) int64 { return s.BytesIn }),
		row("sent_bytes_total", "Bytes sent.", http.Counter, func(s server.Stats) int64 { return s.BytesOut }),
		row("sendfile_bytes_total", "Bytes sent by sendfile.", http.Counter, func(s server.Stats) int64 { return s.FileBytes }),
		row("cold_reads_total", "File ranges that had to be read from disk before sending.", http.Counter, func(s server.Stats) int64 { return s.ColdReads }),
		{
			Name: "net_closed_total", Help: "Connections closed by the broker, by reason.", Kind: http.Counter, Labels: []string{"reason"},
			Read: func(emit func(float64, ...string)) {
				s := read()
				for _, x := range []struct {
					reason string
					n      int64
				}{
					{"slow sender", s.SlowSenders}, {"slow reader", s.SlowReaders}, {"idle", s.Idle}, {"frame too large", s.TooLarge},
					{"malformed", s.Malformed}, {"memory", s.Shed}, {"refused request", s.Failed},
					{"login timeout", s.LoginTimeouts}, {"login memory", s.LoginEvictions},
				} {
					emit(float64(x.n), x.reason)
				}
			},
		},
	}
}

func dataMetrics(read func() data.Stats) []http.Metric {
	row := statsMetric("", read)
	return []http.Metric{
		row("partitions", "Open partitions.", http.Gauge, func(s data.Stats) int64 { return s.Partitions }),
		row("produce_requests_total", "Produce requests received.", http.Counter, func(s data.Stats) int64 { return s.ProduceRequests }),
		row("produced_batches_total", "Record batches appended by producers.", http.Counter, func(s data.Stats) int64 { return s.Batches }),
		row("produced_records_total", "Records appended by producers.", http.Counter, func(s data.Stats) int64 { return s.Records }),
		row("produced_bytes_total", "Bytes of batches appended by producers.", http.Counter, func(s data.Stats) int64 { return s.Bytes }),
		row("transaction_verifications_total", "Calls to a transaction coordinator for Produce requests.", http.Counter, func(s data.Stats) int64 { return s.Verifications }),
		row("fetch_requests_total", "Fetch requests received.", http.Counter, func(s data.Stats) int64 { return s.FetchRequests }),
		row("fetched_bytes_total", "Bytes of records in Fetch responses.", http.Counter, func(s data.Stats) int64 { return s.FetchedBytes }),
		row("parked_fetches", "Fetch requests waiting for data.", http.Gauge, func(s data.Stats) int64 { return s.Parked }),
		row("cold_fetches_total", "Fetch requests that needed a disk read to locate their offset, or a search for visible records.", http.Counter, func(s data.Stats) int64 { return s.ColdFetches }),
		row("fetch_sessions", "Cached fetch sessions.", http.Gauge, func(s data.Stats) int64 { return s.Sessions }),
		row("fetch_scanned_bytes_total", "Bytes that Fetch has searched for visible records, after decompression.", http.Counter, func(s data.Stats) int64 { return s.Visible.ScannedBytes }),
		row("fetch_rewritten_batches_total", "Batches that Fetch has rewritten to leave hidden records out.", http.Counter, func(s data.Stats) int64 { return s.Visible.RewrittenBatches }),
		{Name: "fetch_scanned_records_total", Help: "Records that Fetch has examined in topics that hide records.", Kind: http.Counter, Labels: []string{"verdict"},
			Read: func(emit func(float64, ...string)) {
				for verdict, n := range read().Visible.RecordsByVerdict() {
					emit(float64(n), verdict)
				}
			}},
	}
}

// storageMetrics returns the metrics that are labelled by log dir.
func (b *Broker) storageMetrics() []http.Metric {
	row := func(name, help string, kind http.Kind, f func(segment.DirStats) int64) http.Metric {
		return http.Metric{Name: "log_" + name, Help: help, Kind: kind, Labels: []string{"dir"}, Read: func(emit func(float64, ...string)) {
			for _, d := range b.dirs.Opened {
				emit(float64(f(d.Stats())), d.Path())
			}
		}}
	}
	return []http.Metric{
		{Name: "log_dir_offline", Help: "1 if the log dir is offline, otherwise 0.", Kind: http.Gauge, Labels: []string{"dir"}, Read: func(emit func(float64, ...string)) {
			for _, d := range b.dirs.Opened {
				offline := 0.0
				if d.Err() != nil {
					offline = 1
				}
				emit(offline, d.Path())
			}
			for _, l := range b.dirs.Lost {
				emit(1, l.Path)
			}
		}},
		{Name: "log_dir_stalled", Help: "1 while the log dir's disk completes none of its pending operations, otherwise 0.", Kind: http.Gauge, Labels: []string{"dir"}, Read: func(emit func(float64, ...string)) {
			for _, d := range b.dirs.Opened {
				stalled := 0.0
				if d.Stalled() {
					stalled = 1
				}
				emit(stalled, d.Path())
			}
		}},
		row("dir_stalls_total", "Times that the log dir became stalled.", http.Counter, func(s segment.DirStats) int64 { return s.Stalls }),
		{Name: "log_dir_usable_bytes", Help: "Free space of the log dir's file system.", Kind: http.Gauge, Labels: []string{"dir"}, Read: func(emit func(float64, ...string)) {
			for _, d := range b.dirs.Opened {
				_, usable := d.Usage()
				emit(float64(usable), d.Path())
			}
		}},
		{Name: "log_dir_size_bytes", Help: "Size of the log dir's file system.", Kind: http.Gauge, Labels: []string{"dir"}, Read: func(emit func(float64, ...string)) {
			for _, d := range b.dirs.Opened {
				size, _ := d.Usage()
				emit(float64(size), d.Path())
			}
		}},
		{Name: "log_write_duration_seconds", Help: "Latency of disk writes.", Labels: []string{"dir"}, ReadHistogram: func(emit func(http.Histogram, ...string)) {
			for _, d := range b.dirs.Opened {
				emit(writeDurations(d.Stats()), d.Path())
			}
		}},
		row("appended_batches_total", "Batches appended.", http.Counter, func(s segment.DirStats) int64 { return s.AppendedBatches }),
		row("appended_bytes_total", "Bytes appended.", http.Counter, func(s segment.DirStats) int64 { return s.AppendedBytes }),
		row("writes_total", "Disk writes.", http.Counter, func(s segment.DirStats) int64 { return s.Writes }),
		row("written_bytes_total", "Bytes written to disk, including rewrites of partial blocks.", http.Counter, func(s segment.DirStats) int64 { return s.WrittenBytes }),
		row("flushes_total", "Disk writes that were durable on completion.", http.Counter, func(s segment.DirStats) int64 { return s.Flushes }),
		row("queued_logs", "Logs waiting for the log dir's writer.", http.Gauge, func(s segment.DirStats) int64 { return s.QueuedLogs }),
		row("writes_in_flight", "Disk writes in progress.", http.Gauge, func(s segment.DirStats) int64 { return s.InFlight }),
		row("segment_rolls_total", "Segments created.", http.Counter, func(s segment.DirStats) int64 { return s.SegmentRolls }),
		row("segments_deleted_total", "Segments deleted.", http.Counter, func(s segment.DirStats) int64 { return s.SegmentsDeleted }),
		row("no_space_total", "Space allocations that failed because the disk was full.", http.Counter, func(s segment.DirStats) int64 { return s.NoSpace }),
		row("slab_read_bytes_total", "Bytes served from memory.", http.Counter, func(s segment.DirStats) int64 { return s.SlabReadBytes }),
		row("file_read_bytes_total", "Bytes served as file ranges.", http.Counter, func(s segment.DirStats) int64 { return s.FileReadBytes }),
		row("journal_writes_total", "Group commits written to the journal (the write-ahead log).", http.Counter, func(s segment.DirStats) int64 { return s.JournalWrites }),
		row("journal_logs_total", "Logs included in journal writes, summed over all writes.", http.Counter, func(s segment.DirStats) int64 { return s.JournalLogs }),
		row("journal_bytes_total", "Bytes written to the journal.", http.Counter, func(s segment.DirStats) int64 { return s.JournalBytes }),
		row("direct_commits_total", "Commits written directly to a segment, bypassing the journal.", http.Counter, func(s segment.DirStats) int64 { return s.DirectCommits }),
		row("writebacks_total", "Background writes to segments, of journaled data or with durability=async.", http.Counter, func(s segment.DirStats) int64 { return s.Writebacks }),
		row("writeback_bytes_total", "Bytes of background writes to segments.", http.Counter, func(s segment.DirStats) int64 { return s.WritebackBytes }),
		row("journal_read_bytes_total", "Bytes read back from the journal for write-back to segments.", http.Counter, func(s segment.DirStats) int64 { return s.JournalReadBytes }),
		row("checkpoints_total", "Checkpoints of the log dir.", http.Counter, func(s segment.DirStats) int64 { return s.Checkpoints }),
		row("replayed_bytes_total", "Bytes replayed from the journal at startup.", http.Counter, func(s segment.DirStats) int64 { return s.ReplayedBytes }),
		row("recovered_bytes_total", "Bytes read by log recovery at startup.", http.Counter, func(s segment.DirStats) int64 { return s.RecoveredBytes }),
		row("corrupt_reads_total", "Reads that encountered corrupt data.", http.Counter, func(s segment.DirStats) int64 { return s.CorruptReads }),
		row("corrupt_ranges_total", "Corrupt ranges found by recovery and scrubbing.", http.Counter, func(s segment.DirStats) int64 { return s.CorruptRanges }),
		row("scrubbed_bytes_total", "Bytes of closed segments verified by scrubbing.", http.Counter, func(s segment.DirStats) int64 { return s.ScrubbedBytes }),
		row("scrub_passes_total", "Completed scrub passes over all closed segments.", http.Counter, func(s segment.DirStats) int64 { return s.ScrubPasses }),
		row("scrub_last_pass_timestamp_seconds", "Unix time at which the last scrub pass completed, or 0 if none has.", http.Gauge, func(s segment.DirStats) int64 { return s.ScrubPassEndMs / 1000 }),
		row("slab_mapped_bytes", "Bytes of memory mapped for slabs, the buffers that hold the log tails.", http.Gauge, func(s segment.DirStats) int64 { return s.Slabs.Mapped }),
		row("slab_used_bytes", "Bytes of slab memory in use.", http.Gauge, func(s segment.DirStats) int64 { return s.Slabs.InUse }),
		row("slab_refused_total", "Appends delayed or refused for lack of slab memory.", http.Counter, func(s segment.DirStats) int64 { return s.Slabs.Refused }),
	}
}

func writeDurations(s segment.DirStats) http.Histogram {
	return histogram(time.Duration(s.WriteLatencySumNs), s.WriteLatency[:], segment.LatencyBound)
}

// histogram converts per-bucket counts to the cumulative counts that Prometheus expects.
func histogram(sum time.Duration, counts []int64, bound func(int) time.Duration) http.Histogram {
	h := http.Histogram{Sum: sum.Seconds(), Buckets: map[float64]uint64{}}
	for i, n := range counts {
		h.Count += uint64(n)
		if i < len(counts)-1 {
			h.Buckets[bound(i).Seconds()] = h.Count
		}
	}
	return h
}

func groupMetrics(read func() group.Stats) []http.Metric {
	return []http.Metric{
		{Name: "groups", Help: "Groups of all types by state.", Kind: http.Gauge, Labels: []string{"state"}, Read: func(emit func(float64, ...string)) {
			for state, n := range read().Groups {
				emit(float64(n), state.String())
			}
		}},
		{Name: "groups_by_type", Help: "Groups by protocol: classic, consumer, share or streams.", Kind: http.Gauge, Labels: []string{"type"}, Read: func(emit func(float64, ...string)) {
			for t, n := range read().Types {
				emit(float64(n), group.Type(t).String())
			}
		}},
		http.Value("group_assignments_total", "Target assignments computed for consumer, share and streams groups.", http.Counter, func() int64 { return read().Assignments }),
		http.Value("group_exclusive_failovers_total", "Standbys that became the active member of an exclusive group.", http.Counter, func() int64 { return read().Promotions }),
		http.Value("group_bytes", "Bytes of memory held by groups, which group.coordinator.max.bytes bounds.", http.Gauge, func() int64 { return read().Bytes }),
		http.Value("group_members", "Members of all groups.", http.Gauge, func() int64 { return int64(read().Members) }),
		http.Value("committed_offsets", "Committed offsets stored, over all groups and partitions.", http.Gauge, func() int64 { return int64(read().Offsets) }),
		http.Value("group_open_transactions", "Open transactions that have committed offsets.", http.Gauge, func() int64 { return int64(read().Transactions) }),
	}
}
