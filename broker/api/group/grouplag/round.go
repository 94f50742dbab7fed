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
	// maxPending bounds the requests to share coordinators that are in flight, because transactions use the same
	// connections between brokers.
	maxPending = 256
)

// round is one measurement of the lag of all groups that this broker coordinates.
//
// A group's position is how far it has consumed a partition: its committed offset, or for a share group, the state that the share
// coordinator keeps. The lag is the number of records from the position to the high watermark. Offsets that hold nothing to
// deliver, such as transaction markers, are called hidden and do not count. For example, with position 90, high watermark 100
// and two markers between them, the lag is 8.
type round struct {
	opts    Options
	image   *meta.Image
	groups  []Group
	offsets map[string]*topicOffsets // by topic name, for the topics that the groups read
	work    int                      // counts topics, partitions, positions and requests; more work means a longer pause afterwards
}

// A question is one asynchronous request of a round. Its three functions run in this order (peek is an example):
//
//  1. ask calls the question, which starts the request and does not block.
//  2. When the request has ended, its callback calls answer, on any goroutine. ask supplies answer, which only sends its
//     argument store to the round's goroutine.
//  3. ask calls store, unless the answer is late. The question supplies store, which saves the result in the round.
//
// Only the round's goroutine runs store, so the round needs no lock.
type question func(answer func(store func()))

func newRound(o Options) *round {
	return &round{opts: o, image: o.Image(), offsets: map[string]*topicOffsets{}}
}

// measure sets r.groups, with the lag in records of every group that this broker coordinates.
func (r *round) measure(ctx context.Context) {
	for _, g := range r.opts.Progress() {
		r.addGroup(g)
	}
	r.readLogBounds(ctx)
	r.subtractHidden(ctx) // asks the leaders to count the records after each position
	// If a leader has not counted the records for a share group, the lag must be computed from the group's position. Only
	// the share coordinator knows that position, so ask it.
	ask(ctx, r.peeks())
	r.sumLags()
}

// readLogBounds asks the leaders for the log start offsets and the high watermarks, both at once, and stores them in r.offsets.
// A view (a topic that shows the records of another) gets the offsets of its source.
func (r *round) readLogBounds(ctx context.Context) {
	earliest := make(chan coordinator.ListedOffsets, 1)
	go func() { earliest <- r.listOffsets(ctx, coordinator.EarliestTimestamp) }()
	ends := r.listOffsets(ctx, coordinator.LatestTimestamp)
	starts := <-earliest
	for name, t := range r.offsets {
		source := r.image.Source(r.image.Topic(name)) // the topic itself, unless it is a view
		for i := range t.partitions {
			tp := meta.TopicPartition{Topic: source.Name, Partition: int32(i)}
			t.partitions[i].start, t.partitions[i].end = starts.Offset(tp), ends.Offset(tp) // Unknown (-1) without an answer
		}
	}
}

// sumLags adds up the lags of the partitions by topic and by group.
func (r *round) sumLags() {
	for _, t := range r.offsets {
		t.sumLagWithoutPositions()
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
	// The channel has room for every question in flight, so an answer that comes after the timeout does not block.
	answers := make(chan func(), min(len(questions), maxPending))
	answer := func(store func()) { answers <- store }
	pending := 0 // the questions in flight
	for pending > 0 || len(questions) > 0 {
		for pending < maxPending && len(questions) > 0 {
			questions[0](answer)
			questions = questions[1:]
			pending++
		}
		select {
		case store := <-answers:
			store()
			pending--
		case <-ctx.Done():
			return // the unanswered questions store nothing, so their positions keep the Unknown that peek has set
		}
	}
}

// addGroup adds g to r.groups. It ignores the topics and partitions that do not exist.
func (r *round) addGroup(g group.Progress) {
	out := Group{Name: g.ID, isShareGroup: g.Type == group.ShareType}
	for name, offsets := range g.Topics {
		t := r.image.Topic(name)
		if t == nil {
			continue
		}
		entry := r.offsetsOf(t) // shared by all groups that read the topic
		entry.groupCount++
		positions := make([]Position, 0, len(offsets))
		for _, o := range offsets {
			if o.Partition < 0 || int(o.Partition) >= len(entry.partitions) {
				continue
			}
			positions = append(positions, Position{Partition: o.Partition, Offset: max(o.Offset, 0), hasStoredState: true, commitMs: o.CommitMs})
			entry.partitions[o.Partition].groupsWithPosition++
		}
		out.Topics = append(out.Topics, Topic{Name: name, offsets: entry, positions: positions, subscribed: g.Subscribed[name]})
		out.Partitions += len(entry.partitions)
		r.work += 1 + len(positions)
	}
	r.groups = append(r.groups, out)
}

// offsetsOf returns the entry of t in r.offsets, and adds it if necessary. For a view it also adds the source, whose
// leaders are the ones to ask.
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

// peeks returns the questions to the share coordinators, one for each position of a share group whose records no leader has
// counted. It skips empty partitions, such as an idle queue's, where the position does not matter.
func (r *round) peeks() (questions []question) {
	for _, g := range r.groups {
		if !g.isShareGroup {
			continue
		}
		for _, t := range g.Topics {
			for i := range t.positions {
				p := &t.positions[i]
				if p.hidden.counted() {
					continue
				}
				// The lag of the zero Position is the high watermark minus the log start offset, or Unknown.
				retainedOffsets := t.offsets.partitions[p.Partition].lag(Position{})
				if retainedOffsets > 0 {
					key := sharestate.Key{Group: g.Name, TopicID: r.image.Topic(t.Name).ID, Partition: p.Partition}
					questions = append(questions, r.peek(key, p))
				}
			}
		}
	}
	return questions
}

// peek returns a question that reads a share group's position in one partition from the share coordinator, and stores it
// in p. It first sets p.Offset to Unknown, which stays if the answer is an error or comes too late.
func (r *round) peek(key sharestate.Key, p *Position) question {
	p.Offset = Unknown
	return func(answer func(func())) {
		r.opts.Peek(key, func(s sharestate.State, err *kerr.Error) {
			answer(func() {
				if err == nil { // both values are -1 if the state has no start offset yet
					p.Offset, p.Finished = max(s.StartOffset, 0), int64(max(s.DeliveryCompleteCount, 0))
				}
			})
		})
	}
}

// listOffsets sends ListOffsets with the given timestamp for each partition that has a leader, and returns the answers that
// arrive in time.
func (r *round) listOffsets(ctx context.Context, timestamp int64) coordinator.ListedOffsets {
	queries := coordinator.OffsetQueries{}
	for name := range r.offsets {
		for i, p := range r.image.Topic(name).Partitions { // a view has no partitions of its own
			if p.Leader >= 0 {
				queries.Add(meta.TopicPartition{Topic: name, Partition: int32(i)}, p.Leader, p.LeaderEpoch, timestamp)
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	return queries.Ask(ctx, r.opts.Call)
}
