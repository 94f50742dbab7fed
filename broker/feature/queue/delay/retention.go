package delay

import (
	"strings"

	"millrace/broker/feature/queue/delay/due"
	"millrace/broker/feature/queue/mark"
	"millrace/broker/meta"
	"millrace/replication"
	"millrace/segment"
)

// holdName is the name of this package's hold on the retention of a log.
const holdName = "delay"

// LogPolicy is a replica.LogPolicy that keeps retention from deleting delayed messages that still wait.
func LogPolicy(t *meta.Topic, c *segment.LogConfig) {
	if t.Config.DefersRecords {
		c.CopiesRecords, c.Holds = true, strings.TrimSpace(c.Holds+" "+holdName)
	}
}

// carryRatio is how many offsets a carried message must free. It bounds the copies to a fraction of what is appended, so
// that a log that consists of waiting messages is not rewritten again and again.
const carryRatio = 4

// A round carries at most carryMessages, and stops reading at carryBytes.
const (
	carryMessages = 4096
	carryBytes    = 1 << 20
)

// blockedHold describes a log whose hold can be neither raised nor carried forward. That changes only with one of the fields.
type blockedHold struct {
	log               *segment.Log
	held, wanted, end int64
}

// ServeRetention asks a leader to raise its hold on retention. Call it when LimitToHolds has lowered an offset. It does not block.
func (s *Service) ServeRetention(r *replication.Partition) {
	if p := s.partitions.Find(r); p != nil {
		p.tick(s.opts.NowMs())
	}
}

// retentionWaits reports whether serveRetention may have something to do.
func (p *partition) retentionWaits() bool {
	log := p.replica.Log()
	held, wanted := log.Held(holdName)
	blocked := p.published.blocked.Load()
	return wanted > held && (blocked == nil || *blocked != blockedHold{log, held, wanted, p.replica.HighWatermark()})
}

// worthCarrying returns the offset below which the waiting messages should be carried forward, or 0. The gain counts from
// the log start offset, because a message at the end of a segment holds back all of that segment.
func worthCarrying(x *due.Index, start, wanted int64) int64 {
	wanted = min(wanted, x.FirstUncommitted())
	if n := x.CountBelow(wanted); n == 0 || n*carryRatio > wanted-start {
		return 0
	}
	return wanted
}

// serveRetention raises the log's hold as far as it can, and carries forward some of the messages that are in the way.
func (p *partition) serveRetention(w *worker) error {
	if !p.ticked.Swap(false) || p.service.opts.HoldPaused(p.replica) {
		return nil
	}
	log, x, needed := p.store.log, p.store.index, p.store.firstNeeded()
	held, wanted := log.Held(holdName)
	if needed > held {
		log.RaiseHold(holdName, needed)
		p.service.opts.HoldRaised(p.replica)
	}
	below := worthCarrying(x, log.LogStartOffset(), wanted)
	if below == 0 {
		if needed <= held {
			p.published.blocked.Store(&blockedHold{log, held, wanted, x.End})
		}
		return nil
	}
	p.ticked.Store(true)
	return p.carry(w, below)
}

// carry appends copies of the first messages that wait below an offset.
func (p *partition) carry(w *worker, below int64) error {
	defer w.unload()
	if _, err := p.loadSources(w, 0, below); err != nil {
		return err
	}
	return p.copyMessages(w, mark.Carried, nil, func(*message) { p.service.stats.carried.Add(1) })
}

// loadSources sets w.messages to the first n waiting messages whose sources are in [from, to), as many as one round carries.
func (p *partition) loadSources(w *worker, from, to int64) (n int, err error) {
	w.messages = w.messages[:0]
	for source := range p.store.index.Sources() {
		if source >= to || len(w.messages) == carryMessages {
			break
		}
		if source >= from {
			w.messages = append(w.messages, message{source: source})
		}
	}
	n, err = w.loadUpTo(p.replica, w.messages, carryBytes)
	w.messages = w.messages[:n]
	return n, err
}
