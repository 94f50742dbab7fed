package election

import (
	"cmp"
	"fmt"
	"slices"

	"millrace/replication/isr"
)

// This file finds a safe leader, one that has every committed record, in an election without an ISR. Each replica reports
// its log (isr.Summary), and safeLeaders applies this argument to the reports:
//
//  1. Each member of the ELR (eligible leader replicas, KIP-966) had every committed record when it left the ISR.
//  2. If the member's broker has not crashed since then, the member and its report are trusted. Otherwise the member is
//     unverified: it may have lost records without knowing it, as when its disk was rolled back.
//  3. The protocol tolerates such a loss on min.insync.replicas-1 replicas. So the reports include an intact log if one of
//     them is trusted, or if min.insync.replicas members, and at least two, have reported. A smaller ELR must report in full.
//  4. The longest reported log in the ELR, called the reference, then has every committed record. So does any replica that
//     has stored the committed records of the reference.
//
// For example, min.insync.replicas is 2, and the ELR is {1, 2}. Both brokers have crashed. Broker 2 reports first, with a log
// that ends at offset 80, which proves nothing. Broker 1 then reports that it has stored up to 100 in the same epoch, so its
// log is the reference. Broker 1 is safe, and broker 2 is not. Broker 3, outside the ELR, is safe if it has stored those 100.
//
// A report has two ends. EndOffset is the log end offset. StoredOffset is the end of the records that count as stored
// under the topic's durability, and is 0 if the log is damaged.

// evidence holds the reports of a partition's available replicas, in the order of the replicas.
type evidence []*LogReport

// gatherReports asks every available replica for its log, and returns the answers so far. complete is false while the
// election should wait for more: for the answer of an available replica, or for the return of a replica in awaited that is down.
// The wait lasts at most Timeouts.CandidateWait.
func (d *draft) gatherReports(e *edit, awaited []isr.BrokerID) (reports evidence, complete bool) {
	pending := d.startElection(e)   // returns the partition's pending election if it already has one
	if d.now >= pending.requeryAt { // time to repeat the unanswered queries
		pending.queried = nil
		pending.requeryAt = d.now + d.timeouts.QueryRetry
	}
	allAnswered := true // all available replicas have answered
	awaitedIsDown := false
	for _, id := range e.Replicas {
		if !d.available(&e.Partition, id) {
			awaitedIsDown = awaitedIsDown || slices.Contains(awaited, id)
			continue
		}
		if r := pending.report(d.broker(id)); r != nil {
			reports = append(reports, r)
			continue
		}
		allAnswered = false
		if !slices.Contains(pending.queried, id) {
			pending.queried = append(pending.queried, id)
			d.decision.Queries = append(d.decision.Queries, LogQuery{id, e.ID, pending.leaderEpoch})
		}
	}
	deadline := pending.deadline
	if allAnswered && len(reports.safeLeaders(&e.Partition)) > 0 {
		// A safe leader is known, and only replicas that are down are missing. Their logs would matter only if more
		// replicas had lost records than the ELR tolerates, so wait for a third of the usual time.
		deadline -= d.timeouts.CandidateWait * 2 / 3
	}
	nothingMissing := allAnswered && !awaitedIsDown
	return reports, nothingMissing || d.now >= deadline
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

// freeOfAbandonedRecords reports whether r's log is known to be free of records that an unclean election has given up.
// That is so if there was no such election, or if the log's last record is from that election's epoch or a later one. An
// empty log has no last epoch. It qualifies if its replica is in the ELR, and so has been in sync since the election.
func freeOfAbandonedRecords(p *Partition, r *LogReport) bool {
	if p.UncleanEpoch == 0 || r.LastEpoch >= p.UncleanEpoch {
		return true
	}
	return r.LastEpoch == isr.NoLeaderEpoch && slices.Contains(p.ELR, r.Broker)
}

// reachingHighWatermark returns the reports of the logs that reach the highest reported high watermark. The others lack
// committed records. A high watermark from before an unclean election does not count, because it may cover records that were
// given up.
func (v evidence) reachingHighWatermark(p *Partition) evidence {
	var committed int64
	for _, r := range v {
		if freeOfAbandonedRecords(p, r) {
			// A high watermark counts only up to the end of its own log, so at least one report remains.
			committed = max(committed, min(r.HighWatermark, r.EndOffset))
		}
	}
	return slices.DeleteFunc(slices.Clone(v), func(r *LogReport) bool { return r.EndOffset < committed })
}

// comparableWith returns the reports that can be compared with the trusted ones. It modifies v.
//
// A trusted log that retention has emptied has no last epoch. Any log with a record would then count as more recent, even
// one that has diverged. So if there is such a log, an untrusted report stays only if its high watermark has reached the
// end of the emptied log. If there is none, all reports stay.
func (v evidence) comparableWith(trusted evidence) evidence {
	var emptiedAt int64
	for _, r := range trusted {
		if r.LastEpoch == isr.NoLeaderEpoch {
			emptiedAt = max(emptiedAt, r.StoredOffset)
		}
	}
	return slices.DeleteFunc(v, func(r *LogReport) bool {
		stays := r.HighWatermark >= emptiedAt || slices.Contains(trusted, r)
		return !stays
	})
}

// safeLeaders returns the replicas that have every committed record, by the argument at the top of this file. The result
// is empty if the reports prove this for no replica.
func (v evidence) safeLeaders(p *Partition) evidence {
	// Drop the logs that lack committed records or may have diverged.
	remaining := v.reachingHighWatermark(p)
	trusted := remaining.from(without(p.ELR, p.Unverified...))
	remaining = remaining.comparableWith(trusted)
	eligible := remaining.from(p.ELR)

	// The reports must include an intact log (point 3 of the argument). The reports that were dropped above count too.
	neededWithoutTrusted := min(len(p.ELR), max(2, p.EffectiveMinISR()))
	includesIntactLog := len(trusted) > 0 || len(v.from(p.ELR)) >= neededWithoutTrusted
	if !includesIntactLog || len(eligible) == 0 {
		return nil
	}
	return remaining.safeGivenReference(p, eligible.longest(), trusted)
}

// safeGivenReference returns the safe leaders in v, given that best is the reference. It modifies v.
//
// Normally they are best, the trusted replicas, and the replicas that have stored the committed records of best. But an
// unverified best may not have stored those records itself. If other replicas have, only those replicas are returned.
func (v evidence) safeGivenReference(p *Partition, best *LogReport, trusted evidence) evidence {
	containBest := slices.DeleteFunc(slices.Clone(v), func(r *LogReport) bool { return !storesCommittedOf(p, r, best) })
	bestIsProven := slices.Contains(trusted, best) || slices.Contains(containBest, best)
	if !bestIsProven && len(containBest) > 0 {
		return containBest
	}
	return slices.DeleteFunc(v, func(r *LogReport) bool {
		safe := r == best || slices.Contains(trusted, r) || storesCommittedOf(p, r, best)
		return !safe
	})
}

// storesCommittedOf reports whether the replica that sent r has stored every committed record of the log that best describes.
// r's log must be long enough, and must also have the same records. A higher last epoch does not show that, because a leader
// commits records of earlier epochs without writing any in its own.
func storesCommittedOf(p *Partition, r, best *LogReport) bool {
	// Any record of best may be committed, unless best was the last leader and knows where the committed records end.
	needed := isr.Position{Epoch: best.LastEpoch, End: best.EndOffset}
	if best.Committed != nil {
		needed = *best.Committed
	}
	// A log with records of which none is stored may be damaged, so it is refused even if nothing is needed.
	onlyUnstoredRecords := r.StoredOffset == 0 && r.EndOffset > 0
	if r.StoredOffset < needed.End || onlyUnstoredRecords {
		return false
	}
	if r.EndOffset == 0 {
		return true // r is empty and yet long enough, so no record is needed
	}
	// r is long enough. A common last epoch, or r's own high watermark, shows that the records are the same.
	epochMatches := r.LastEpoch == best.LastEpoch || r.LastEpoch == needed.Epoch
	sameHistory := r.LastEpoch != isr.NoLeaderEpoch && epochMatches
	if !freeOfAbandonedRecords(p, r) {
		// Beyond the needed records, r may have some that an unclean election gave up. Electing r would bring them back.
		return sameHistory && r.EndOffset == needed.End
	}
	return sameHistory || r.HighWatermark >= needed.End
}

// safestLeader returns the fittest of the safe leaders. Among equals it prefers the longest log, and then a member of
// the ELR. Records that only a longer log has are probably not committed, but keeping them costs nothing.
func (d *draft) safestLeader(p *Partition, safe evidence) isr.BrokerID {
	elrRank := func(r *LogReport) int {
		if slices.Contains(p.ELR, r.Broker) {
			return 1
		}
		return 0
	}
	return slices.MaxFunc(safe, func(a, b *LogReport) int {
		return cmp.Or(cmp.Compare(d.fitness(p, a.Broker), d.fitness(p, b.Broker)), compareLogs(a, b), elrRank(a)-elrRank(b))
	}).Broker
}

// WhyLeaderless says what a partition without a leader waits for, and what an operator can do about it.
func WhyLeaderless(st State, p Partition) string {
	d := draft{st: st} // enough for available, which only reads the State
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
