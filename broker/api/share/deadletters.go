package share

import (
	"cmp"
	"errors"
	"time"

	"millrace/broker/api/coordinator"
	"millrace/broker/api/share/outcome"
	"millrace/broker/api/share/window"
	"millrace/broker/base/metrics/condition"
	"millrace/net/fair"
)

// verifyWaitingInterval is how often a partition with waiting dead letters checks that its group still exists. Such a
// partition writes no state, so the coordinator cannot fence it.
const verifyWaitingInterval = 30 * time.Second

// waitLogRate limits the lines about dead letters that wait, by group.
var waitLogRate = fair.LogRate{Interval: time.Minute, Keys: 50, LinesPerKey: 1}

// letterState is a share partition's progress in writing dead letters.
type letterState struct {
	queued  []window.Stored // stored as archiving, and not yet passed to the writer
	copying bool            // a goroutine is writing dead letters
	// These are valid while copying.
	obstacle error     // of the last attempt
	since    time.Time // the last time that there was no obstacle
	verified time.Time
}

var errLettersSlow = errors.New("the dead-letter topic does not answer")

// waiting returns why dead letters are not being written, or nil, and for how long that has been so.
func (l *letterState) waiting() (time.Duration, error) {
	waited := time.Since(l.since)
	if !l.copying || l.obstacle == nil && waited < condition.LongWait {
		return 0, nil
	}
	return waited, cmp.Or(l.obstacle, errLettersSlow)
}

// queueDeadLetters starts to write the dead letters of records that are stored as archiving. partition.mu must be held.
func (p *partition) queueDeadLetters(ranges []window.Stored) {
	ranges = append(p.letters.queued, ranges...)
	if p.letters.copying || len(ranges) == 0 {
		p.letters.queued = ranges
		return
	}
	p.letters = letterState{copying: true, since: time.Now(), verified: time.Now()}
	go p.writeDeadLetters(ranges)
}

func (p *partition) writeDeadLetters(ranges []window.Stored) {
	if p.s.opts.DeadLetters.Write(p.life, p.user, p.key.Group, p.replica, ranges, p.reasonFor, p.lettersAttempted) != nil {
		return // the partition is closed
	}
	p.update(func(*window.Set) {
		p.letters.copying = false
		p.queueDeadLetters(nil)
	})
}

// lettersAttempted is a deadletter.Report.
func (p *partition) lettersAttempted(finished []outcome.Range, obstacle error) (further []window.Stored) {
	var waited time.Duration
	var records int64
	verify := false
	p.update(func(w *window.Set) {
		for _, r := range finished {
			w.ArchiveAs(r)
			if r.DeadLetter {
				p.note(DeadLettered, r.Len())
			}
		}
		p.dropReasons()
		l, now := &p.letters, time.Now()
		further, l.queued, l.obstacle = l.queued, nil, obstacle
		if obstacle == nil {
			l.since, l.verified = now, now
		} else if now.Sub(l.verified) > verifyWaitingInterval {
			verify, l.verified = true, now
		}
		waited, records = now.Sub(l.since), w.Count(window.Archiving)
	})
	if waited >= time.Second { // a failover of the topic takes less
		p.logWaitingLetters(records, obstacle)
	}
	if verify {
		p.verify()
	}
	return further
}

func (p *partition) logWaitingLetters(records int64, obstacle error) {
	if _, ok := p.s.waitLog.Admit(waitLogRate, p.key.Group); ok {
		topic := p.s.opts.Image().GroupConfig(p.key.Group).Share.DeadLetterTopic
		p.s.opts.Logger.Warn("failed to write dead letters; their records wait", "group", coordinator.TruncateForLog(p.key.Group),
			"partition", p.replica, "records", records, "dead_letter_topic", coordinator.TruncateForLog(topic), "err", obstacle)
	}
}

// checkWaitingLetters finds the partitions whose dead letters cannot be written.
func (s *Service) checkWaitingLetters(l *condition.List) {
	for _, p := range s.allPartitions() {
		p.mu.Lock()
		if waited, obstacle := p.letters.waiting(); waited >= condition.LongWait {
			l.Add(condition.New(condition.Warning, condition.DeadLettersWaiting,
				"group %.256q cannot write the dead letters of %s of %s: %v; they wait until that is corrected",
				p.key.Group, condition.Plural(p.windows.Count(window.Archiving), "record"), p.replica, obstacle,
			).AboutPartition(p.replica.Topic, p.replica.Index))
		}
		p.mu.Unlock()
	}
}
