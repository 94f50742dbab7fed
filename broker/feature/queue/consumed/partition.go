package consumed

import (
	"slices"
	"sync/atomic"
	"time"

	"millrace/broker/feature/queue/queueconfig"
	"millrace/broker/feature/queue/visible"
	"millrace/broker/meta"
	"millrace/replication"
)

// partition is this broker's replica of a queue.
type partition struct {
	*replication.Partition
	service *Service
	woken   atomic.Bool // the partition is in Service.woken

	// The findings of the last check.
	held           atomic.Bool            // the partition has records, and a named group has no trusted position
	untrustedGroup atomic.Pointer[string] // a group whose position may not refer to this log, or nil
	retained       atomic.Int64           // bytes of finished records, if they are too many

	// Owned by the service's goroutine.
	settings  settings
	checking  bool
	checkedAt time.Time
	timer     *time.Timer // nil until a check has set a time for the next one

	term *term // nil unless the replica led at the last check; owned by the check in progress
}

// term holds the state between checks. It lasts while the leader epoch and the settings stay the same.
type term struct {
	epoch    int32
	settings settings
	readers  []reader // one for each named group; a topic without named groups has one without a position
	failures int      // checks in succession that have failed

	nextMeasure     time.Time
	countedAt       []int64 // the positions of the last measurement, or nil
	expiredLoggedAt time.Time
}

// reader is the state of one group of retention.consumed.groups in one partition.
type reader struct {
	group string
	cursor
	movedAt time.Time // when the position was first seen
	logged  verdict
	// head searches with the topic's rules. shareHead also applies the share group's filter and isolation level.
	head, shareHead head
	sweeps          int // the number of sweeps since the position last moved
	rewind          rewindState
}

// rewindState is how far moveBack has got with a group in one term.
type rewindState uint8

const (
	notRewound rewindState = iota
	rewound                // the committed offset has been moved, but consumers that are running may not have noticed
	awaitsStop             // the coordinator has refused, because consumers may be running
)

// settings are the configs on which a check depends.
type settings struct {
	groups   []groupSettings
	rules    visible.Rules
	maxBytes int64
}

// groupSettings apply only if the group is a share group.
type groupSettings struct {
	name                          string
	filter                        string
	readCommitted, expiredLetters bool
}

// affectRecords reports whether the settings change which records are delivered or get dead letters. A group that has such
// settings and does not exist yet is assumed to be a share group.
func (g groupSettings) affectRecords() bool { return g != groupSettings{name: g.name} }

func settingsOf(im *meta.Image, t *meta.Topic) settings {
	s := settings{rules: visible.Of(t.Config), maxBytes: queueconfig.Of(t.Config).MaxBytes}
	for _, name := range t.Config.ConsumedGroups {
		c := &im.GroupConfig(name).Share
		s.groups = append(s.groups, groupSettings{name, c.Filter, c.ReadCommitted, c.DeadLetterExpired && c.DeadLetterTopic != ""})
	}
	return s
}

func (s settings) equal(o settings) bool {
	return s.rules == o.rules && s.maxBytes == o.maxBytes && slices.Equal(s.groups, o.groups)
}

// Advanced implements replication.Watcher.
func (p *partition) Advanced(*replication.Partition) { p.wake() }

// wake schedules a check. It does not block.
func (p *partition) wake() {
	if p.woken.Load() || p.woken.Swap(true) {
		return
	}
	s := p.service
	s.mu.Lock()
	defer s.mu.Unlock()
	s.woken = append(s.woken, p)
}

// wakeAfter replaces the time of the next check. 0 means none.
func (p *partition) wakeAfter(d time.Duration) {
	if p.timer != nil {
		p.timer.Stop()
	}
	if d > 0 {
		p.timer = time.AfterFunc(d, p.wake)
	}
}

func (p *partition) isEmpty() bool { return p.LogStartOffset() == p.LogEndOffset() }

// followRole begins and ends terms, and reports whether the replica leads. A change of the settings keeps only the cursors
// of the groups that are still named.
func (p *partition) followRole() bool {
	epoch, old := p.LeaderEpoch(), p.term
	if p.CheckLeaderEpoch(epoch) != nil {
		p.endTerm()
		return false
	}
	if old != nil && old.epoch == epoch && old.settings.equal(p.settings) {
		return true
	}
	if old != nil && old.epoch != epoch {
		p.endTerm()
	}
	t := &term{epoch: epoch, settings: p.settings}
	for _, g := range t.settings.groups {
		t.readers = append(t.readers, reader{group: g.name, cursor: p.term.cursorOf(g.name)})
	}
	if len(t.readers) == 0 {
		t.readers = []reader{{cursor: cursor{position: noPosition, verdict: missing}}}
	}
	p.term = t
	return true
}

// cursorOf returns a copy of a group's cursor, or a new one. t may be nil.
func (t *term) cursorOf(group string) cursor {
	for i := 0; t != nil && i < len(t.readers); i++ {
		if t.readers[i].group == group {
			return t.readers[i].cursor
		}
	}
	return cursor{}
}

func (p *partition) endTerm() {
	if p.term == nil {
		return
	}
	p.term = nil
	p.wakeAfter(0)
	p.Log().SetCountedPrefix(nil)
	p.held.Store(false)
	p.untrustedGroup.Store(nil)
	p.retained.Store(0)
}

// observe passes a coordinator's answer to the group's cursor.
func (p *partition) observe(r *reader, found positions) {
	at, ok := found[p.ID()]
	if !ok {
		at = noPosition
	}
	if r.verdict == unasked || at.offset != r.offset || at.leaderEpoch != r.leaderEpoch {
		r.movedAt, r.sweeps = time.Now(), 0
	}
	log := logView{end: p.LogEndOffset(), uncleanEpoch: p.UncleanEpoch()}
	_, log.epochStart = p.Log().EndOffsetForEpoch(p.term.epoch - 1)
	_, log.positionEpochEnd = p.Log().EndOffsetForEpoch(at.leaderEpoch)
	r.cursor.observe(at, log)
}
