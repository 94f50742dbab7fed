package tier

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"millrace/broker/base/metrics"
	"millrace/broker/base/metrics/condition"
	"millrace/broker/feature/tier/backup"
	"millrace/broker/feature/tier/format"
	"millrace/broker/feature/tier/state"
	"millrace/broker/feature/tier/store"
	"millrace/broker/feature/tier/tierconfig"
	"millrace/broker/feature/tier/tiers"
	"millrace/broker/meta"
	"millrace/replication"
)

// describeCluster returns what the metadata says.
func describeCluster(im *meta.Image) tiers.Status {
	c, o := tierconfig.StoreOf(im.Config), state.OwnerOf(im)
	status := tiers.Status{URL: c.URL, Directory: o.Dir, IntervalMs: c.BackupInterval.Milliseconds(), RetentionMs: c.BackupRetentionMs}
	if o.Key != format.Plain {
		status.Key = string(o.Key)
	}
	state.EachPointer(im, func(p state.Pointer) {
		status.Bytes, status.Objects = status.Bytes+p.Bytes, status.Objects+p.Objects
		switch {
		case p.Restoring:
			status.Restoring++
		case p.Pin != "":
			status.Borrowing++
		case p.Objects > 0 && p.Key != o.Key:
			status.Rekeying++
		}
	})
	for _, pin := range state.Pins(im) {
		status.NeedsOthers = status.NeedsOthers || !strings.HasPrefix(pin.Object, o.Dir+"/")
	}
	status.DeletedTopics = len(state.DeletedTopics(im))
	for _, b := range state.Backups(im) {
		status.Backups = append(status.Backups, backup.Describe(b.Name))
	}
	if r := state.RoundsOf(im); r.Pending {
		status.Pending = &tiers.Progress{Number: r.Last, BeganMs: r.BeganMs}
	}
	return status
}

// describeTerms calls f for the terms of a topic, or of all if it is empty, with the failure of each.
func (s *Service) describeTerms(topic string, f func(tiers.Partition, error)) {
	im := s.opts.Image()
	s.mu.Lock()
	defer s.mu.Unlock()
	for r, t := range s.terms {
		if t == nil || topic != "" && r.Topic != topic {
			continue
		}
		o, p := r.Offsets(), t.reader.Read(im)
		x := tiers.Partition{
			Index: r.Index, LogStart: o.LogStart, LocalStart: max(o.LogStart, r.Log().LogStartOffset()), TieredEnd: o.LogStart, LogEnd: o.LogEnd,
			LocalBytes: r.Log().Size(), RemoteBytes: p.Bytes,
		}
		if p.Serves {
			x.TieredEnd = max(p.End, o.LogStart)
		}
		t.mu.Lock()
		x.LagBytes, x.LagMs = t.lagBytes, t.lagMs
		problem := cmp.Or(t.blocked, t.uploads.err, t.upkeep.err)
		t.mu.Unlock()
		f(x, problem)
	}
}

func (s *Service) describePartitions(topic string) (all []tiers.Partition) {
	s.describeTerms(topic, func(p tiers.Partition, problem error) { // whoever may describe the topic need not learn the store's address
		if lost, ok := errors.AsType[*adviceError](problem); ok {
			p.Problem = "the list of its objects cannot be read; " + lost.advice
		} else if problem != nil {
			p.Problem = "uploads or deletions are failing; see `millrace tier status`"
		}
		all = append(all, p)
	})
	return all
}

// stats describes the partitions that this broker leads.
type stats struct {
	tiers.Node
	remoteBytes int64
	failure     string // of one of them
}

func (s *Service) stats() (x stats) {
	x.ID, x.Problem, x.Unreadable = s.opts.Image().NodeID, text(s.storeProblem()), s.cache.Unreadable.Load()
	s.describeTerms("", func(p tiers.Partition, problem error) {
		x.remoteBytes += p.RemoteBytes
		x.LagBytes, x.LagMs = x.LagBytes+p.LagBytes, max(x.LagMs, p.LagMs)
		if problem != nil {
			x.Failing, x.failure = x.Failing+1, text(problem)
		}
	})
	s.describeCopying(&x)
	for i := range s.metered.Counts {
		x.Requests, x.Failures = x.Requests+s.metered.Counts[i].Requests.Load(), x.Failures+s.metered.Counts[i].Failures.Load()
	}
	return x
}

// describeCopying adds the restores and rewrites that have met an error.
func (s *Service) describeCopying(x *stats) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for r, t := range s.terms {
		if err := r.RestoreFailure(); err != nil {
			x.Failing, x.failure = x.Failing+1, text(fmt.Errorf("restore %s: %w", r, err))
			if errors.Is(err, replication.ErrTierUnreadable) && (r.Tier() == nil || !r.Tier().SkipsLost) {
				x.AwaitLost++
			}
		}
		if t != nil {
			t.mu.Lock()
			if t.uncopied != nil {
				x.Uncopied = text(fmt.Errorf("%s, %w", r, t.uncopied))
			}
			t.mu.Unlock()
		}
	}
}

func (s *Service) describeNode() tiers.Node {
	x := s.stats()
	x.Keys, x.KeyFileExposed = s.bucket.Keys.IDs(), s.bucket.Keys.Exposed()
	x.Problem = cmp.Or(x.Problem, x.failure)
	return x.Node
}

// Metrics returns the metrics of tiered storage and backups. A broker without a store has no samples.
func (s *Service) Metrics() []metrics.Metric {
	return metrics.OncePerScrape(s.stats, func(read func() stats) []metrics.Metric {
		row := func(name, help string, kind metrics.Kind, value func() int64, unit float64) metrics.Metric {
			return metrics.Metric{Name: name, Help: help, Kind: kind, Read: func(emit func(float64, ...string)) {
				if s.opts.Config.URL != "" {
					emit(float64(value()) * unit)
				}
			}}
		}
		byOperation := func(name, help string, value func(*store.Counts) int64, unit float64) metrics.Metric {
			return metrics.Metric{Name: name, Help: help, Kind: metrics.Counter, Labels: []string{"operation"}, Read: func(emit func(float64, ...string)) {
				for o := store.Operation(0); o < store.Operations && s.opts.Config.URL != ""; o++ {
					emit(float64(value(&s.metered.Counts[o]))*unit, o.String())
				}
			}}
		}
		return []metrics.Metric{
			row("tier_store_usable", "1 unless this broker cannot write to the store.", metrics.Gauge, func() int64 { return metrics.OneIf(read().Problem == "") }, 1),
			row("tier_remote_bytes", "Size of the objects of the led partitions, tiered or backed up.", metrics.Gauge, func() int64 { return read().remoteBytes }, 1),
			row("tier_upload_lag_bytes", "Estimated size of the led partitions' records that wait for their upload.", metrics.Gauge, func() int64 { return read().LagBytes }, 1),
			row("tier_upload_lag_seconds", "Longest time that a led partition has had records waiting for their upload.", metrics.Gauge, func() int64 { return read().LagMs }, 1e-3),
			row("tier_failing_partitions", "Led partitions whose last upload or deletion has failed.", metrics.Gauge, func() int64 { return int64(read().Failing) }, 1),
			row("tier_early_deletions_total", "Deletions of tiered local records because a disk was short of space.", metrics.Counter, s.earlyDeletions.Load, 1),
			row("tier_cache_bytes", "Memory of the cache of remote records.", metrics.Gauge, s.cache.Used, 1),
			row("tier_reads_total", "Reads that have returned remote records.", metrics.Counter, s.cache.Hits.Load, 1),
			row("tier_unreadable_total", "Loads that have met a missing or corrupt object, or one whose key is missing.", metrics.Counter, s.cache.Unreadable.Load, 1),
			byOperation("tier_requests_total", "Requests to the store.", func(c *store.Counts) int64 { return c.Requests.Load() }, 1),
			byOperation("tier_request_failures_total", "Requests to the store that have failed.", func(c *store.Counts) int64 { return c.Failures.Load() }, 1),
			byOperation("tier_request_bytes_total", "Bytes sent to and read from the store.", func(c *store.Counts) int64 { return c.Bytes.Load() }, 1),
			byOperation("tier_request_seconds_total", "Time spent in requests to the store.", func(c *store.Counts) int64 { return c.Nanoseconds.Load() }, 1e-9),
			row("backup_recovery_point_seconds", "Unix time up to which the newest complete backup has all records, or 0.", metrics.Gauge,
				func() int64 { return newestBackup(s.opts.Image()).RecoveryMs }, 1e-3),
			row("backup_late", "1 if continuous backups are on, and none has been completed for three intervals and ten minutes.", metrics.Gauge,
				func() int64 { return metrics.OneIf(s.backupIsLate()) }, 1),
		}
	})
}

func newestBackup(im *meta.Image) (b state.Backup) {
	if all := state.Backups(im); len(all) > 0 {
		b = all[len(all)-1]
	}
	return b
}

func (s *Service) backupIsLate() bool {
	im := s.opts.Image()
	interval := backup.Interval(im)
	sinceMs := cmp.Or(newestBackup(im).CreatedMs, max(state.RoundsOf(im).BeganMs, s.createdMs))
	return interval > 0 && s.opts.NowMs()-sinceMs > (3*interval+10*time.Minute).Milliseconds()
}

// Check adds the conditions of the store.
func (s *Service) Check(l *condition.List) {
	x := s.stats()
	switch {
	case x.Problem != "":
		l.Add(condition.New(condition.Warning, condition.StoreFailing, "remote storage cannot be used, so the disks keep all records: %s", x.Problem))
	case x.Failing > 0:
		l.Add(condition.New(condition.Warning, condition.UploadBehind, "%d partitions fail to update remote storage; run `millrace tier status`", x.Failing).IfLasting())
	}
	if s.cache.UnreadableWithin(10*time.Minute) || x.Uncopied != "" {
		l.Add(condition.New(condition.Warning, condition.TierUnreadable, "objects in remote storage are missing or corrupt, or their key is; the node's log names them"))
	}
	if pin := s.backups.Pinned(); pin != "" && supervises(s.opts.Image()) {
		l.Add(condition.New(condition.Warning, condition.BackupPinned, "an expired backup and the objects since then are kept, because a restore still "+
			"uses it; if that cluster is gone, delete the object %s", pin))
	}
	if supervises(s.opts.Image()) && s.backupIsLate() {
		l.Add(condition.New(condition.Warning, condition.BackupLate, "continuous backups are not being completed; run `millrace tier status`"))
	}
}
