package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/data"
	"millrace/broker/http"
	"millrace/broker/security/access"
	"millrace/broker/share"
	"millrace/broker/share/deadletter"
	"millrace/broker/share/inspect"
	"millrace/net/server"
	"millrace/segment"
)

// newShareService returns the service that delivers records to share groups.
func (b *Broker) newShareService() *share.Service {
	var mayConsume func(server.Client, string) bool
	if b.guard != nil {
		mayConsume = b.guard.MayConsume
	}
	return share.New(share.Options{
		Consumed:   b.status.Traffic.Consumed,
		Image:      b.meta.Image,
		MayConsume: mayConsume,
		MaxBytes:   b.memory.State.ShareSessions,
		Copies:     b.data.Copies(),
		Leaders:    b.data,
		Store:      b.shareState,
		DeadLetters: deadletter.NewWriter(deadletter.Options{
			Image:        b.meta.Image,
			Call:         b.calls.Call,
			Forward:      func(req kmsg.Request) kmsg.Response { return b.forward(server.Client{}, req) },
			AwaitCurrent: b.client.AwaitCurrent,
			MaxBytes:     b.memory.State.DeadLetters,
			Slots:        b.decompressionSlots,
			Now:          b.clock.Now,
			Logger:       b.log,
		}),
		NewDecoder: func(c server.Client) inspect.Decoder {
			return inspect.NewDecoder(b.decompressionSlots.For(c.Context(), c))
		},
		ErrorCode:     data.ErrorCode,
		FilesPerFetch: segment.MaxFilesPerReader(len(b.dirs.Opened)),
		Now:           b.clock.Now,
		Logger:        b.log,
	})
}

// shareFetchAPI returns the row of ShareFetch, whose handler encodes the response itself so as not to copy the records.
func (b *Broker) shareFetchAPI(min, max int16) *api {
	return connectionAPI(kmsg.ShareFetch, min, max, access.ShareFetch, func(r *server.Request, req kmsg.Request, _ func(kmsg.Response)) {
		b.shares.ShareFetch(r, req.(*kmsg.ShareFetchRequest))
	})
}

// produceAPI returns the row of Produce. Brokers call it to write dead letters and audit events.
func (b *Broker) produceAPI(min, max int16) *api {
	a := hotAPI(kmsg.Produce, min, max, b.data.BeginProduce)
	a.async = asyncAPI(kmsg.Produce, min, max, a.rule, b.data.ProduceForBroker).async
	return betweenBrokers(a)
}

func shareMetrics(read func() share.Stats) []http.Metric {
	type s = share.Stats
	row := statsMetric("share_", read)
	return []http.Metric{
		row("sessions", "Share sessions, which group.share.max.share.sessions bounds.", http.Gauge, func(s s) int64 { return s.Sessions }),
		row("refused_sessions_total", "Share sessions refused because of that limit.", http.Counter, func(s s) int64 { return s.RefusedSessions }),
		row("partitions", "Share partitions that this broker has loaded: one for each group and partition.", http.Gauge, func(s s) int64 { return s.Partitions }),
		row("full_partitions", "Share partitions whose unfinished records have reached share.partition.max.record.locks, or the limit of records in back-off.", http.Gauge, func(s s) int64 { return s.FullWindows }),
		row("waiting_fetches", "ShareFetch requests that wait for records.", http.Gauge, func(s s) int64 { return s.WaitingFetches }),
		row("locked_records", "Records that are acquired and not yet acknowledged.", http.Gauge, func(s s) int64 { return s.Locked }),
		row("backoff_records", "Records that wait for their next delivery because of share.retry.backoff.ms.", http.Gauge, func(s s) int64 { return s.BackingOff }),
		row("archiving_records", "Records that wait for their dead letters to be written.", http.Gauge, func(s s) int64 { return s.Archiving }),
		row("fetched_bytes_total", "Bytes of record batches sent to share consumers.", http.Counter, func(s s) int64 { return s.FetchedBytes }),
		row("acquired_records_total", "Records delivered to share consumers, including redeliveries.", http.Counter, func(s s) int64 { return s.Acquired }),
		row("accepted_records_total", "Records that share consumers accepted.", http.Counter, func(s s) int64 { return s.Accepted }),
		row("released_records_total", "Records that share consumers released.", http.Counter, func(s s) int64 { return s.Released }),
		row("rejected_records_total", "Records that share consumers rejected.", http.Counter, func(s s) int64 { return s.Rejected }),
		row("renewed_records_total", "Record locks that share consumers renewed.", http.Counter, func(s s) int64 { return s.Renewed }),
		row("expired_records_total", "Record locks that timed out.", http.Counter, func(s s) int64 { return s.Expired }),
		row("decoded_records_total", "Records decoded because of a delay, TTL, filter or priority. A record may be decoded several times.", http.Counter, func(s s) int64 { return s.Decoded }),
		row("filtered_records_total", "Records passed over because of share.filter.", http.Counter, func(s s) int64 { return s.Filtered }),
		row("past_ttl_records_total", "Records given up because their TTL had passed.", http.Counter, func(s s) int64 { return s.PastTTL }),
		row("mixed_priority_responses_total", "Responses that were filled up with lower priorities, because higher ones kept arriving.", http.Counter, func(s s) int64 { return s.MixedResponses }),
		row("failed_acknowledgements_total", "Acknowledgements for a partition that were answered with an error.", http.Counter, func(s s) int64 { return s.FailedAcks }),
		row("partition_loads_total", "Share partitions loaded from their coordinator.", http.Counter, func(s s) int64 { return s.Loads }),
		row("partition_writes_total", "Writes that share partitions sent to their coordinator.", http.Counter, func(s s) int64 { return s.Writes }),
		row("partition_failures_total", "Share partitions closed because their coordinator fenced them or failed.", http.Counter, func(s s) int64 { return s.StoreFailures }),
		row("dead_letters_total", "Dead letters written.", http.Counter, func(s s) int64 { return s.DeadLetters }),
		row("dropped_dead_letters_total", "Dead letters dropped because their topic is missing or must not be used.", http.Counter, func(s s) int64 { return s.DroppedDeadLetters }),
		row("dead_letter_retries_total", "Attempts to write dead letters that failed and were repeated.", http.Counter, func(s s) int64 { return s.DeadLetterRetries }),
	}
}
