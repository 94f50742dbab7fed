package queuemodel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/wait"
	"millrace/tools/client/queues"
)

// runner runs one history, one request at a time. After its first failure, its methods do nothing.
type runner struct {
	ctx     context.Context
	round   *round
	queue   string
	history history
	outcome

	model  *model
	events []event
	// conditions hold from a fault, or from an error, until the cluster has recovered from the next fault.
	conditions
	calmSince  int              // the number of events at the last recovery
	calmEpochs map[string]int32 // the layout's at that time
	faults     int              // that have begun

	client  *kgo.Client
	leaders *queues.Leaders
	layout  layout // at the last recovery, or at the last request while disturbed

	producer producer
	worker   worker
}

// event is an observation, kept so that the model can be built again.
type event struct {
	at span
	conditions
	apply func(*model, span) error
}

func (e event) applyTo(m *model) error {
	m.conditions = e.conditions
	m.advance(e.at.to)
	err := e.apply(m, e.at)
	m.advance(e.at.to)
	return err
}

func runHistory(ctx context.Context, in *round, queue string, h history) outcome {
	r := &runner{ctx: ctx, round: in, queue: queue, history: h, model: &model{settings: []settings{h.settings}}}
	r.tally, r.worker.sessions, r.producer.payloads = tally{}, map[int32]*session{}, map[int]payload{}
	r.connect()
	defer func() { r.client.Close() }()
	r.create()
	overlap := -1 // the steps until the end of the fault is awaited
	for _, s := range h.steps {
		if overlap == 0 || overlap > 0 && s.action == doFault {
			r.recover()
			overlap = 0
		}
		if r.failure != nil {
			break
		}
		overlap, r.steps = overlap-1, r.steps+1
		r.note("%v", s)
		r.do(s)
		if s.action == doFault {
			overlap = s.n
		}
	}
	if overlap >= 0 {
		r.recover()
	}
	if r.finishing = r.failure == nil && !h.stopsEarly; r.finishing {
		r.finish()
	}
	if r.failure != nil {
		for _, j := range r.model.jobs {
			if j.kind != occurrence || j.offset >= 0 {
				r.journal = append(r.journal, j.String())
			}
		}
	}
	return r.outcome
}

func (r *runner) do(s step) {
	switch s.action {
	case doSend:
		r.send(s.batch, s.transactional)
	case doCommit, doAbort:
		r.endTransaction(s.action == doCommit)
	case doReceive:
		r.acknowledge(r.receive(s), s.verdict)
	case doAcknowledge:
		r.acknowledge(pick(r.worker.held, s.n), s.verdict)
	case doDisconnect:
		r.disconnect(s.n)
	case doWait:
		wait.Sleep(r.ctx.Done(), time.Duration(s.n)*time.Millisecond)
	case doCancel:
		r.cancel(s.n)
	case doPurge:
		r.purge()
	case doTrim:
		r.trim()
	case doCount:
		r.count()
		r.awaitEmptyIfDone()
	case doList:
		r.listLetters()
	case doRedrive:
		r.redrive(s.n)
	case doAlter:
		r.alter(s.settings)
	case doFault:
		r.round.arrivals <- true
		r.await(r.round.begun[r.faults])
		r.tally["faults: "+faultsOf(r.history.seed)[r.faults].String()]++
		r.faults, r.disturbed = r.faults+1, true
	}
}

// pick returns the n-th of some values from the end, or all if n is 0.
func pick[T any](values []T, n int) []T {
	if n == 0 || len(values) == 0 {
		return slices.Clone(values)
	}
	return []T{values[len(values)-1-(n-1)%len(values)]}
}

func (r *runner) await(c chan struct{}) {
	select {
	case <-c:
	case <-r.ctx.Done():
		r.fail(r.ctx.Err())
	}
}

func (r *runner) fail(err error) { r.failure = cmp.Or(r.failure, err) }

// note adds a line to the journal, unless it repeats the last one.
func (r *runner) note(format string, args ...any) {
	const timeBytes = len("15:04:05.000")
	line := clock(time.Now().UnixMilli()) + " " + fmt.Sprintf(format, args...)
	if n := len(r.journal); r.failure == nil && (n == 0 || r.journal[n-1][timeBytes:] != line[timeBytes:]) {
		r.journal = append(r.journal, line)
	}
}

// slackMs covers the rounding of times to milliseconds.
const slackMs = 2

// slowMs is less than any timeout after which a client repeats a request by itself.
const slowMs = 5000

// start returns the time before a request. While the cluster is disturbed, it first waits until the nodes agree on the
// leaders, because a leader that does not know of its successor may deliver a finished job.
func (r *runner) start() int64 {
	if r.disturbed {
		r.eventually(func() (err error) {
			r.layout, err = r.readLayout()
			return err
		})
	}
	return now()
}

func now() int64 { return time.Now().UnixMilli() - slackMs }

// observe tells the model of a request that began at a time and has just returned.
func (r *runner) observe(began int64, apply func(m *model, at span) error) span {
	at := span{began, time.Now().UnixMilli() + slackMs}
	if r.failure != nil {
		return at
	}
	e := event{at, r.conditions, apply}
	r.events = append(r.events, e)
	r.tally[map[bool]string{false: "observations: in calm", true: "observations: while disturbed"}[e.disturbed]]++
	if err := e.applyTo(r.model); err != nil && !r.excuse() {
		r.fail(err)
	}
	return at
}

// present brings the model up to the present, and returns that.
func (r *runner) present() span { return r.observe(now(), func(*model, span) error { return nil }) }

// trouble notes an error or a slow request, after which locks may have been taken or lost unseen.
func (r *runner) trouble(began int64, err error) {
	if err == nil && now()-began < slowMs {
		return
	}
	r.note("  error: %v", err)
	if !r.disturbed {
		r.tally["disturbances: an error or a slow request outside a fault"]++
	}
	r.disturbed = true
}

// excuse reports whether a slow machine has caused a failover since the last recovery. It then builds the model again.
func (r *runner) excuse() bool {
	if r.calmSince == len(r.events) || r.events[r.calmSince].disturbed {
		return false
	}
	if l, err := r.readLayout(); err == nil && maps.Equal(l.epochs, r.calmEpochs) {
		return false
	}
	r.note("  a leader has changed outside a fault")
	r.tally["disturbances: a failover outside a fault"]++
	r.conditions, r.model = conditions{true, true}, &model{settings: []settings{r.history.settings}}
	for i := range r.events {
		if i >= r.calmSince {
			r.events[i].conditions = conditions{true, true}
		}
		if err := r.events[i].applyTo(r.model); err != nil {
			r.fail(err)
			break
		}
	}
	return true
}

var pollBackoff = wait.Backoff{First: 20 * time.Millisecond, Max: 400 * time.Millisecond}

// eventually repeats f until it returns nil. The time of a fault does not count against the patience.
func (r *runner) eventually(f func() error) {
	for i, since := 0, time.Now(); r.failure == nil; i++ {
		began := now()
		err := f()
		r.trouble(began, nil) // a leader that has lost its lease meanwhile has dropped its locks, even if it still leads
		switch {
		case err == nil:
			return
		case r.ctx.Err() != nil:
			r.fail(r.ctx.Err())
		case r.round.faulty.Load():
			since = time.Now()
		case time.Since(since) < r.round.patience:
		case r.excuse():
			since = time.Now()
		default:
			r.fail(fmt.Errorf("still after %v: %w", r.round.patience, err))
		}
		r.note("  not yet: %v", err)
		wait.Sleep(r.ctx.Done(), pollBackoff.Delay(i))
	}
}

func (r *runner) newClient(opts ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(r.round.addrs...), kgo.MetadataMinAge(50 * time.Millisecond), kgo.DisableClientMetrics(),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }),
		// A request that its client has given up could take effect at any later time. A session ends with its connection.
		kgo.RequestTimeoutOverhead(2 * time.Minute), kgo.ConnIdleTimeout(15 * time.Minute),
	}, opts...)...)
}

// connect replaces the client, whose connections may be broken.
func (r *runner) connect() {
	if r.client != nil {
		r.client.Close()
	}
	var err error
	if r.client, err = r.newClient(); err != nil {
		panic(err) // the options are constant
	}
}

// recover waits for the end of the last fault. From then on, no failover is expected.
func (r *runner) recover() {
	r.await(r.round.ended[r.faults-1])
	r.disconnect(0)
	r.connect()
	r.calm()
	r.note("the cluster has recovered")
}

func (r *runner) calm() {
	r.eventually(func() (err error) {
		if r.layout, err = r.readLayout(); err != nil {
			return err
		}
		if r.leaders, err = queues.LeadersOf(r.ctx, r.client, r.queue); err != nil {
			return err
		}
		// The answer shows that the leaders and the coordinators have loaded their state.
		_, err = queues.Counts(r.ctx, r.client, r.queue, r.queue)
		return err
	})
	r.present()
	r.calmEpochs, r.conditions, r.calmSince = r.layout.epochs, conditions{}, len(r.events)
}

// layout is what the metadata says about a queue.
type layout struct {
	topicID [16]byte
	leaders map[int32]int32
	epochs  map[string]int32 // of the queue's partitions, and of those of the share coordinators
}

// readLayout returns an error unless the nodes agree. During a fault, it leaves out those that do not answer.
func (r *runner) readLayout() (agreed layout, _ error) {
	for _, node := range r.client.SeedBrokers() {
		req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &r.queue}, {Topic: new(meta.ShareGroupState)}}}
		faulty := r.round.faulty.Load()
		resp, err := req.RequestWith(r.ctx, node)
		if err != nil && faulty {
			continue
		} else if err != nil {
			return r.layout, err
		}
		l := layout{leaders: map[int32]int32{}, epochs: map[string]int32{}}
		for _, t := range resp.Topics {
			if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
				return r.layout, err
			}
			for _, p := range t.Partitions {
				l.epochs[fmt.Sprint(*t.Topic, "-", p.Partition)] = p.LeaderEpoch
				if *t.Topic == r.queue {
					l.topicID, l.leaders[p.Partition] = t.TopicID, p.Leader
				}
			}
		}
		if agreed.epochs != nil && !maps.Equal(l.epochs, agreed.epochs) {
			return r.layout, errors.New("the nodes disagree on the leaders")
		}
		agreed = l
	}
	if agreed.epochs == nil {
		return r.layout, errors.New("no node answers")
	}
	return agreed, nil
}

func (r *runner) leader(partition int32) *kgo.Broker {
	return r.client.Broker(int(r.layout.leaders[partition]))
}

func (r *runner) partitions() (all []int32) {
	for p := range r.history.settings.partitions {
		all = append(all, p)
	}
	return all
}
