package grouplag

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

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
	// maxPartitionsPerRequest bounds the size of a ListOffsets request.
	maxPartitionsPerRequest = 10_000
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
	ask(ctx, append(r.listOffsets(coordinator.EarliestTimestamp), r.listOffsets(coordinator.LatestTimestamp)...))
	for _, t := range r.offsets {
		for i := 0; t.source != nil && i < len(t.partitions); i++ {
			t.partitions[i].start, t.partitions[i].end = t.source.partitions[i].start, t.source.partitions[i].end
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
		for i := range o.partitions {
			o.partitions[i] = partitionOffsets{start: Unknown, end: Unknown}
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

// listOffsets returns the questions for one offset of each partition that has a leader.
func (r *round) listOffsets(timestamp int64) (questions []question) {
	type batch struct {
		req        kmsg.ListOffsetsRequest
		partitions int
	}
	open := map[int32]*batch{}
	for name, offsets := range r.offsets {
		if offsets.source != nil {
			continue
		}
		for i, p := range r.image.Topic(name).Partitions {
			if p.Leader < 0 {
				continue
			}
			b := open[p.Leader]
			if b == nil || b.partitions == maxPartitionsPerRequest {
				b = &batch{req: kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1}}
				open[p.Leader] = b
				questions = append(questions, r.call(p.Leader, &b.req, timestamp))
			}
			if n := len(b.req.Topics); n == 0 || b.req.Topics[n-1].Topic != name {
				b.req.Topics = append(b.req.Topics, kmsg.ListOffsetsRequestTopic{Topic: name})
			}
			t := &b.req.Topics[len(b.req.Topics)-1]
			t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: int32(i), CurrentLeaderEpoch: p.LeaderEpoch, Timestamp: timestamp})
			b.partitions++
		}
	}
	return questions
}

func (r *round) call(leader int32, req *kmsg.ListOffsetsRequest, timestamp int64) question {
	return func(answer func(func())) {
		r.opts.Call(leader, req, func(resp kmsg.Response, err error) {
			answer(func() {
				if err == nil {
					r.storeOffsets(resp.(*kmsg.ListOffsetsResponse), timestamp)
				}
			})
		})
	}
}

func (r *round) storeOffsets(resp *kmsg.ListOffsetsResponse, timestamp int64) {
	for _, t := range resp.Topics {
		offsets := r.offsets[t.Topic]
		for _, p := range t.Partitions {
			switch {
			case p.ErrorCode != 0 || offsets == nil || p.Partition < 0 || int(p.Partition) >= len(offsets.partitions):
			case timestamp == coordinator.LatestTimestamp:
				offsets.partitions[p.Partition].end = p.Offset
			default:
				offsets.partitions[p.Partition].start = p.Offset
			}
		}
	}
}
