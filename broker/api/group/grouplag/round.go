package grouplag

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/api/coordinator"
	"millrace/broker/api/group"
	"millrace/broker/api/share/sharestate"
	"millrace/broker/meta"
)

const (
	// answerTimeout bounds each of a round's waits, so that a silent broker does not delay the other groups for long.
	answerTimeout = 3 * time.Second
	// maxPending bounds the questions in flight. They share the connections between brokers with transactions.
	maxPending = 256
)

// round is one measurement of all groups.
type round struct {
	opts    Options
	image   *meta.Image
	groups  []Group
	offsets map[string]*topicOffsets // of the topics that the groups read
	work    int                      // positions, topics of groups and partitions
}

// question starts a request. When that has ended, it passes answer a function that stores the result.
type question func(answer func(store func()))

func newRound(o Options) *round {
	return &round{opts: o, image: o.Image(), offsets: map[string]*topicOffsets{}}
}

// measure sets r.groups.
func (r *round) measure(ctx context.Context) {
	for _, g := range r.opts.Progress() {
		r.addGroup(g)
	}
	earliest := make(chan coordinator.ListedOffsets, 1)
	go func() { earliest <- r.listOffsets(ctx, coordinator.EarliestTimestamp) }()
	ends, starts := r.listOffsets(ctx, coordinator.LatestTimestamp), <-earliest
	for name, t := range r.offsets {
		source := r.image.Source(r.image.Topic(name))
		for i := range t.partitions {
			tp := meta.TopicPartition{Topic: source.Name, Partition: int32(i)}
			t.partitions[i].start, t.partitions[i].end = starts.Offset(tp), ends.Offset(tp) // -1 is Unknown
		}
	}
	r.subtractHidden(ctx)
	ask(ctx, r.peeks())
	for _, t := range r.offsets {
		t.sum()
	}
	for i := range r.groups {
		g := &r.groups[i]
		for j := range g.Topics {
			t := &g.Topics[j]
			t.Lag = t.offsets.lag(t.positions)
			g.Lag = add(g.Lag, t.Lag)
		}
	}
}

// ask starts the questions, and stores on the caller's goroutine the results that arrive in time.
func ask(ctx context.Context, questions []question) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	answers := make(chan func(), min(len(questions), maxPending)) // with room for late answers
	answer := func(store func()) { answers <- store }
	for pending := 0; pending > 0 || len(questions) > 0; pending-- {
		for ; pending < maxPending && len(questions) > 0; pending++ {
			questions[0](answer)
			questions = questions[1:]
		}
		select {
		case store := <-answers:
			store()
		case <-ctx.Done():
			return
		}
	}
}

// addGroup adds a group with the topics and partitions that exist.
func (r *round) addGroup(g group.Progress) {
	out := Group{Name: g.ID, share: g.Type == group.ShareType}
	for name, offsets := range g.Topics {
		t := r.image.Topic(name)
		if t == nil {
			continue
		}
		known := r.offsetsOf(t)
		known.groups++
		positions := make([]Position, 0, len(offsets))
		for _, o := range offsets {
			if o.Partition < 0 || int(o.Partition) >= len(known.partitions) {
				continue
			}
			positions = append(positions, Position{Partition: o.Partition, Offset: max(o.Offset, 0), stored: true, commitMs: o.CommitMs})
			known.partitions[o.Partition].positions++
		}
		out.Topics = append(out.Topics, Topic{Name: name, offsets: known, positions: positions, subscribed: g.Subscribed[name]})
		out.Partitions += len(known.partitions)
		r.work += 1 + len(positions)
	}
	r.groups = append(r.groups, out)
}

func (r *round) offsetsOf(t *meta.Topic) *topicOffsets {
	o := r.offsets[t.Name]
	if o == nil {
		source := r.image.Source(t)
		o = &topicOffsets{partitions: make([]partitionOffsets, len(source.Partitions))}
		if source != t {
			o.source = r.offsetsOf(source)
		}
		r.offsets[t.Name] = o
		r.work += len(o.partitions)
	}
	return o
}

// peeks returns the questions for the positions of share groups whose records no leader has counted. In an empty partition,
// such as an idle queue's, the position does not matter.
func (r *round) peeks() (questions []question) {
	for _, g := range r.groups {
		for _, t := range g.Topics {
			for i := 0; g.share && i < len(t.positions); i++ {
				if p := &t.positions[i]; p.hidden.head == nil && t.offsets.partitions[p.Partition].lag(Position{}) > 0 {
					questions = append(questions, r.peek(sharestate.Key{Group: g.Name, TopicID: r.image.Topic(t.Name).ID, Partition: p.Partition}, p))
				}
			}
		}
	}
	return questions
}

func (r *round) peek(k sharestate.Key, p *Position) question {
	p.Offset = Unknown
	return func(answer func(func())) {
		r.opts.Peek(k, func(s sharestate.State, err *kerr.Error) {
			answer(func() {
				if err == nil {
					p.Offset, p.Finished = max(s.StartOffset, 0), int64(max(s.DeliveryCompleteCount, 0))
				}
			})
		})
	}
}

// listOffsets asks for one offset of each partition that has a leader, and returns the answers that arrive in time.
func (r *round) listOffsets(ctx context.Context, timestamp int64) coordinator.ListedOffsets {
	queries := coordinator.OffsetQueries{}
	for name := range r.offsets {
		for i, p := range r.image.Topic(name).Partitions { // a view has none
			if p.Leader >= 0 {
				queries.Add(meta.TopicPartition{Topic: name, Partition: int32(i)}, p.Leader, p.LeaderEpoch, timestamp)
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	return queries.Ask(ctx, r.opts.Call)
}
