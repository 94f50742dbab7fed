package share

import (
	"sync/atomic"

	"millrace/broker/api/share/outcome"
	"millrace/broker/api/share/window"
)

// counters are totals since startup, except for waiting.
type counters struct {
	acquired, fetchedBytes, expired, failedAcks atomic.Int64
	acknowledged                                [window.AckTypes]atomic.Int64
	loads, writes, storeFailures                atomic.Int64
	decoded, filtered, pastTTL, mixedResponses  atomic.Int64
	dropped                                     [outcome.Count]atomic.Int64
	refusedSessions, waiting, visits            atomic.Int64
}

// Stats is a snapshot of a Service's counts.
type Stats struct {
	Sessions, Partitions, WaitingFetches int64
	// The records of all share partitions that are locked, that wait for their next delivery, and for their dead letters.
	Locked, BackingOff, Archiving int64
	// FullWindows counts the share partitions that are at their limit of unfinished records.
	FullWindows int64
	// WaitingLetters counts the archiving records whose dead letters cannot be written, and LetterWaitMs is the longest such wait.
	WaitingLetters, LetterWaitMs int64
	// Blocked counts the records that wait for their key, and StalledWindows the share partitions with too many of them.
	Blocked, StalledWindows int64

	// These count records from the start of the process.
	Acquired, Accepted, Released, Rejected, Renewed, Expired int64
	DeadLetters                                              int64
	Decoded, Filtered, PastTTL                               int64
	// Dropped counts the records that were neither accepted nor kept as dead letters.
	Dropped [outcome.Count]int64
	// These count bytes or events from the start of the process.
	FetchedBytes, FailedAcks, RefusedSessions, Loads, Writes, StoreFailures, DeadLetterRetries, MixedResponses int64
	// Visits counts how often fetches have looked for records in a share partition, for tests.
	Visits int64
}

// Stats returns the current counts. It visits every share partition.
func (s *Service) Stats() Stats {
	c := &s.counters
	st := Stats{
		WaitingFetches: c.waiting.Load(), Acquired: c.acquired.Load(), Expired: c.expired.Load(),
		Accepted: c.acknowledged[window.Accept].Load(), Released: c.acknowledged[window.Release].Load(),
		Rejected: c.acknowledged[window.Reject].Load(), Renewed: c.acknowledged[window.Renew].Load(),
		FetchedBytes: c.fetchedBytes.Load(), FailedAcks: c.failedAcks.Load(), RefusedSessions: c.refusedSessions.Load(),
		Decoded: c.decoded.Load(), Filtered: c.filtered.Load(), PastTTL: c.pastTTL.Load(), MixedResponses: c.mixedResponses.Load(),
		Loads: c.loads.Load(), Writes: c.writes.Load(), StoreFailures: c.storeFailures.Load(), Visits: c.visits.Load(),
	}
	st.DeadLetters, st.DeadLetterRetries = s.opts.DeadLetters.Written.Load(), s.opts.DeadLetters.Retries.Load()
	for o := range st.Dropped {
		st.Dropped[o] = c.dropped[o].Load()
	}
	for _, p := range s.allPartitions() {
		st.Partitions++
		p.mu.Lock()
		if w := p.windows; w != nil {
			st.Locked += w.Count(window.Acquired)
			st.BackingOff += w.Count(window.BackingOff)
			st.Archiving += w.Count(window.Archiving)
			if waited, obstacle := p.letters.waiting(); obstacle != nil {
				st.WaitingLetters += w.Count(window.Archiving)
				st.LetterWaitMs = max(st.LetterWaitMs, waited.Milliseconds())
			}
			st.Blocked += w.Count(window.Blocked)
			if w.Stalled() {
				st.StalledWindows++
			}
			if w.Full() {
				st.FullWindows++
			}
		}
		p.mu.Unlock()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	st.Sessions = int64(s.sessions)
	return st
}
