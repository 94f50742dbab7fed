package election

import (
	"cmp"
	"fmt"
	"slices"

	"millrace/replication/isr"
)

// evidence holds the reports of a partition's available replicas, in the order of the replicas.
type evidence []*LogReport

// gather asks every available replica for its log, and returns the answers so far. It reports false while the election
// should wait for more. It waits for the available replicas and for those in awaited, at most for Timeouts.CandidateWait.
func (d *draft) gather(e *edit, awaited []isr.BrokerID) (reports evidence, complete bool) {
	p := d.startElection(e)
	if d.now >= p.queryAt {
		p.queried, p.queryAt = nil, d.now+d.timeouts.QueryRetry
	}
	complete = true
	answered := true // whether all available replicas have reported
	for _, id := range e.Replicas {
		if !d.available(&e.Partition, id) {
			complete = complete && !slices.Contains(awaited, id)
			continue
		}
		if r := p.report(d.broker(id)); r != nil {
			reports = append(reports, r)
			continue
		}
		complete, answered = false, false
		if !slices.Contains(p.queried, id) {
			p.queried = append(p.queried, id)
			d.decision.Queries = append(d.decision.Queries, LogQuery{id, e.ID, p.leaderEpoch})
		}
	}
	deadline := p.deadline
	if answered && len(reports.safeLeaders(&e.Partition)) > 0 {
		// A safe leader is known. Another log would matter only if more replicas had lost records than the ELR tolerates.
		deadline -= d.timeouts.CandidateWait * 2 / 3
	}
	return reports, complete || d.now >= deadline
}

// from returns the reports of the given brokers.
func (v evidence) from(brokers []isr.BrokerID) evidence {
	return slices.DeleteFunc(slices.Clone(v), func(r *LogReport) bool { return !slices.Contains(brokers, r.Broker) })
}

// longest returns the first report with the highest last epoch and end offset. v must not be empty.
func (v evidence) longest() *LogReport { return slices.MaxFunc(v, compareLogs) }

func compareLogs(a, b *LogReport) int {
	return cmp.Or(cmp.Compare(a.LastEpoch, b.LastEpoch), cmp.Compare(a.EndOffset, b.EndOffset))
}

// afterUncleanElections reports whether r's log cannot hold records that an unclean election has given up. An empty log
// has no epoch that shows it, but a member of the ELR has been in sync since then.
func afterUncleanElections(p *Partition, r *LogReport) bool {
	if p.UncleanEpoch == 0 || r.LastEpoch >= p.UncleanEpoch {
		return true
	}
	return r.LastEpoch == isr.NoLeaderEpoch && slices.Contains(p.ELR, r.Broker)
}

// unrefuted returns the reports of the logs that reach the highest high watermark. The others lack committed records.
func (v evidence) unrefuted(p *Partition) evidence {
	var committed int64
	for _, r := range v {
		if afterUncleanElections(p, r) {
			committed = max(committed, min(r.HighWatermark, r.EndOffset))
		}
	}
	return slices.DeleteFunc(slices.Clone(v), func(r *LogReport) bool { return r.EndOffset < committed })
}

// comparableWith removes the reports that may have diverged from a trusted log that retention has emptied. Such a log
// has no last epoch, so any log with a record would count as more recent.
func (v evidence) comparableWith(trusted evidence) evidence {
	var emptiedAt int64
	for _, r := range trusted {
		if r.LastEpoch == isr.NoLeaderEpoch {
			emptiedAt = max(emptiedAt, r.StoredOffset)
		}
	}
	return slices.DeleteFunc(v, func(r *LogReport) bool { return r.HighWatermark < emptiedAt && !slices.Contains(trusted, r) })
}

// safeLeaders returns the replicas that have every committed record, even if one replica has lost records without
// knowing it, as when its disk was rolled back. The result is empty if the reports prove this for no replica.
// A replica is trusted if it is in the ELR and not unverified, so its broker has not crashed since it left the ISR.
func (v evidence) safeLeaders(p *Partition) evidence {
	remaining := v.unrefuted(p)
	trusted := remaining.from(without(p.ELR, p.Unverified...))
	remaining = remaining.comparableWith(trusted)
	eligible := remaining.from(p.ELR)
	neededWithoutTrusted := min(len(p.ELR), max(2, p.EffectiveMinISR())) // reports from members of the ELR
	if len(trusted) == 0 && len(v.from(p.ELR)) < neededWithoutTrusted {
		return nil
	}
	if len(eligible) == 0 {
		return nil
	}
	best := eligible.longest()
	complete := slices.DeleteFunc(slices.Clone(remaining), func(r *LogReport) bool { return !contains(p, r, best) })
	if proven := slices.Contains(trusted, best) || slices.Contains(complete, best); !proven && len(complete) > 0 {
		return complete // the longest log may not be flushed yet, and these replicas have stored the same records
	}
	return slices.DeleteFunc(remaining, func(r *LogReport) bool { return r != best && !slices.Contains(trusted, r) && !contains(p, r, best) })
}

// contains reports whether r has stored every committed record that best has.
func contains(p *Partition, r, best *LogReport) bool {
	needed := isr.Position{Epoch: best.LastEpoch, End: best.EndOffset}
	if best.Committed != nil {
		needed = *best.Committed
	}
	onlyUnstoredRecords := r.StoredOffset == 0 && r.EndOffset > 0
	if r.StoredOffset < needed.End || onlyUnstoredRecords {
		return false
	}
	if r.EndOffset == 0 {
		return true // nothing is needed
	}
	epochMatches := r.LastEpoch == best.LastEpoch || r.LastEpoch == needed.Epoch
	sameHistory := r.LastEpoch != isr.NoLeaderEpoch && epochMatches
	if !afterUncleanElections(p, r) { // a longer log would bring back records that were given up, and that the ELR lacks
		return sameHistory && r.EndOffset == needed.End
	}
	return sameHistory || r.HighWatermark >= needed.End
}

// safestLeader returns the fittest of the safe leaders, and among equals the one with the longest log. Records that
// only a longer log has are probably not committed, but keeping them costs nothing.
func (d *draft) safestLeader(p *Partition, safe evidence) isr.BrokerID {
	eligible := func(r *LogReport) int { return min(0, slices.Index(p.ELR, r.Broker)) } // 0 in the ELR, else -1
	return slices.MaxFunc(safe, func(a, b *LogReport) int {
		return cmp.Or(cmp.Compare(d.fitness(p, a.Broker), d.fitness(p, b.Broker)), compareLogs(a, b), eligible(a)-eligible(b))
	}).Broker
}

// WhyLeaderless says what a partition without a leader waits for, and what an operator can do about it.
func WhyLeaderless(st State, p Partition) string {
	d := draft{st: st}
	down := slices.DeleteFunc(slices.Clone(p.ELR), func(id isr.BrokerID) bool { return d.available(&p, id) })
	running := without(p.ELR, down...)
	const unclean = "an unclean election with `millrace cluster elect --unclean`, which may lose records"
	switch {
	case len(p.ELR) == 0 && len(p.Replicas) == 1:
		return fmt.Sprintf("its only replica, on broker %d, is offline", p.Replicas[0])
	case len(p.ELR) == 0:
		return "no replica is known to have every committed record; start all replicas and request " + unclean
	case len(running) == 0:
		return fmt.Sprintf("only brokers %v are known to have every committed record; start them with their disks", down)
	case len(down) > 0:
		return fmt.Sprintf("brokers %v may have lost committed records; start brokers %v, so that the logs can be compared, or request %s",
			running, down, unclean)
	}
	return fmt.Sprintf("brokers %v do not answer, or lack records that another replica knows to be committed; check their logs, or request %s",
		running, unclean)
}
