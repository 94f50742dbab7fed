package delay

import (
	"sync"
	"time"

	"millrace/broker/feature/queue/queueconfig"
)

// A repeat is an occurrence of a schedule that follows another. Nobody has sent it, so the limits of producers do not apply
// by themselves.
const (
	// repeatBytesPerTick is the rate at which a node releases repeats: 16 MiB a second, before compression.
	repeatBytesPerTick = 16 << 20 / int64(time.Second/tickInterval)
	// repeatBurstBytes may be released before that rate applies.
	repeatBurstBytes = 64 << 20
	// repeatOverhead is charged for each repeat besides its content.
	repeatOverhead = 1 << 10
	// postponeMs is the time after which a postponed repeat is considered again.
	postponeMs = 250
)

// repeatBudget divides the node's rate of repeats among topics. A topic may use what the others leave.
type repeatBudget struct {
	mu      sync.Mutex
	debt    int64            // bytes that have been released ahead of the rate
	byTopic map[string]int64 // the same for each topic, at an equal share of the rate
}

// allows reports whether the node, or else the topic, is within its rate.
func (b *repeatBudget) allows(topic string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.debt < repeatBurstBytes || b.byTopic[topic] <= repeatBytesPerTick/int64(max(len(b.byTopic), 1))
}

func (b *repeatBudget) charge(topic string, n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.byTopic == nil {
		b.byTopic = map[string]int64{}
	}
	b.debt += n
	b.byTopic[topic] += n
}

// tick pays the debts of one tickInterval.
func (b *repeatBudget) tick() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.debt = max(b.debt-repeatBytesPerTick, 0); b.debt == 0 {
		b.byTopic = nil
	}
	share := max(repeatBytesPerTick/int64(max(len(b.byTopic), 1)), 1)
	for topic := range b.byTopic {
		if b.byTopic[topic] -= share; b.byTopic[topic] <= 0 {
			delete(b.byTopic, topic)
		}
	}
}

// repeatLimits says which repeats a partition may release now.
type repeatLimits struct {
	reason string // why the others must wait; "" if all may be released
	below  int64  // those whose source is below this offset may be released anyway
}

func (l repeatLimits) allow(source int64) bool { return l.reason == "" || source < l.below }

func (p *partition) repeatLimits() repeatLimits {
	s, log := p.service, p.store.log
	if !s.repeats.allows(p.replica.Topic) {
		return repeatLimits{reason: "the topic has used its share of the node's rate for schedules"}
	}
	if s.opts.ChargeRepeats(p.replica.Topic, 0) > 0 {
		return repeatLimits{reason: "the topic's schedules are over their producer_byte_rate"}
	}
	t := s.opts.Image().TopicByID(p.replica.TopicID)
	if t == nil || !queueconfig.Of(t.Config).IsFull(log.CountedBytes()) {
		return repeatLimits{}
	}
	// A repeat whose source is due for deletion only replaces that source, and the queue cannot drain without it.
	_, wanted := log.Held(holdName)
	return repeatLimits{"the partition has reached queue.max.bytes", wanted}
}

// postponement is the repeat at which a partition's releases have stopped. Later messages wait too, because releases are in
// the order of due times. Its content is not kept.
type postponement struct {
	source  int64
	untilMs int64 // 0 if there is none
}

// stillPostponed reports whether the first due message, which waits in source, is a repeat that must go on waiting.
func (p *partition) stillPostponed(source, nowMs int64) bool {
	h := &p.term.postponed
	if h.untilMs == 0 || h.source != source || p.repeatLimits().allow(source) {
		*h = postponement{}
		return false
	}
	h.untilMs = nowMs + postponeMs
	return true
}

// limitRepeats returns the messages up to the first repeat that must wait.
func (p *partition) limitRepeats(messages []message, nowMs int64) []message {
	var limits *repeatLimits
	for i := range messages {
		m := &messages[i]
		if !m.repeats {
			continue
		}
		if limits == nil {
			limits = new(p.repeatLimits())
		}
		if limits.allow(m.source) {
			continue
		}
		p.term.postponed = postponement{m.source, nowMs + postponeMs}
		if _, ok := p.service.scheduleLog.Admit(scheduleLogRate, "postponed"); ok {
			p.logger.Warn("postponing recurring messages, and the messages that are due after them", "reason", limits.reason)
		}
		clear(messages[i:])
		return messages[:i]
	}
	return messages
}

// chargeRepeats charges n repeats whose content has the given size.
func (p *partition) chargeRepeats(n, bytes int) {
	if n > 0 {
		p.service.repeats.charge(p.replica.Topic, int64(bytes+n*repeatOverhead))
		p.service.opts.ChargeRepeats(p.replica.Topic, bytes)
	}
}
