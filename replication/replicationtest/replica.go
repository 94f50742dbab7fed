package replicationtest

import (
	"errors"
	"slices"
	"time"

	"millrace/replication/election"
	"millrace/replication/isr"
)

var (
	errDisk     = errors.New("disk error")
	errNoAnswer = errors.New("the leader does not answer")
)

// timerEvent is the kind of the event that isr.SetTimer asks for.
const timerEvent = "timer"

// replica carries out the actions of one isr.Replica, as a broker does.
type replica struct {
	*process
	index   int
	machine *isr.Replica
	log     *memoryLog

	waiting    []waitingAppend
	senders    [maxBrokers + 1]*sender // by follower
	inbox      []packet                // messages that wait for an append
	frame      []record                // the records of the message in Step
	appending  bool
	flushing   bool
	flushBegan time.Duration
	timers     int            // numbers the timers; only the newest fires
	corruption isr.Corruption // as last told to the machine
	keptFrom   int64          // see isr.KeepFrom
	readTo     int64          // the consumer of this replica has read the records below this offset
}

type waitingAppend struct {
	offset int64
	record record
	acks   isr.Acks
}

// sender is the leader's end of a subscription.
type sender struct {
	subscription isr.Subscription
	last         isr.Message // the last frame, or only its EndOffset before the first
	scheduled    bool
}

func newReplica(p *process, index int) *replica {
	r := &replica{process: p, index: index, log: p.disk.logs[index], keptFrom: isr.KeepNothing}
	var log isr.Log = r.log
	if p.hooks.log != nil {
		log = p.hooks.log(r.log)
	}
	r.machine = isr.New(p.config, logOnNode{log, p.node}, r.log.highWatermark)
	return r
}

func (r *replica) tracef(format string, args ...any) {
	if r.trace != nil {
		r.world.tracef("broker %d: p%d "+format, append([]any{r.id, r.index}, args...)...)
	}
}

func (r *replica) update() {
	if p, ok := r.image.Partition(partitionID(r.index)); ok {
		if r.hooks.state != nil {
			r.hooks.state(&p.PartitionState)
		}
		r.act(r.machine.Update(nil, r.runningTime(), p.PartitionState))
	}
}

func (r *replica) stop(err error) { r.act(r.machine.Stop(nil, r.runningTime(), err)) }
func (r *replica) logAdvanced()   { r.act(r.machine.LogAdvanced(nil, r.runningTime())) }

// assignDirectory tells the controller if the replica is on another disk than the metadata says.
func (r *replica) assignDirectory() {
	p, _ := r.image.Partition(partitionID(r.index))
	if i := slices.Index(p.Replicas, r.id); i < 0 || p.Directories[i] == r.disk.id {
		return
	}
	c, self, dir := &r.controller, isr.Member{ID: r.id, Epoch: r.config.BrokerEpoch}, r.disk.id
	c.request("directory", r.id, []any{self, dir}, func() election.Decision {
		d, _ := c.active.AssignDirectory(&c.image, r.now, p.ID, self, dir) // repeated until the metadata shows it
		return d
	})
}

func (r *replica) diskFull() bool { return r.now < r.diskFullUntil || r.log.start < r.log.fullBelow }

func (r *replica) produce(value string, acks isr.Acks) error {
	epoch, wait, err := r.machine.CheckAppend(acks)
	if err != nil {
		return err
	}
	if r.diskFull() {
		return errDisk
	}
	a := waitingAppend{r.log.LogEndOffset(), record{int32(epoch), value}, wait}
	r.append(a.record)
	r.waiting = append(r.waiting, a)
	if r.machine.CountsUnflushed() || r.machine.State().Durability == isr.Async { // an Async log reports from within the append
		r.logAdvanced()
	} else {
		r.act(nil) // sends the frames
	}
	return nil
}

func (r *replica) append(records ...record) {
	for _, rec := range records {
		if !r.log.append(rec) {
			r.violate(ErrProtocol, "broker %d appends epoch %d after epoch %d", r.id, rec.epoch, r.log.LeaderEpoch())
		}
	}
	r.flush()
}

func (r *replica) flush() {
	if r.flushing || r.log.durable == r.log.LogEndOffset() {
		return
	}
	r.flushing, r.flushBegan = true, r.now
	end, cuts, delay := r.log.LogEndOffset(), r.log.cuts, r.latency()
	if r.durability != isr.Flush {
		delay *= 20
	}
	valid := func() bool { return r.log.cuts == cuts }
	r.post("flush", r.id, []any{end, valid}, max(delay, r.diskStalledUntil-r.now), func() {
		r.flushing = false
		if valid() {
			r.log.durable = max(r.log.durable, end)
		}
		r.flush()
		r.logAdvanced()
	})
}

// deleteRecords advances the leader's log start offset, as retention does.
func (r *replica) deleteRecords(offset int64) {
	offset = min(offset, r.log.durable) // a real log waits for the flush
	if t := r.machine.State().Tier; t != nil {
		offset = min(offset, t.KeepFrom)
	}
	r.histories[r.index].noteDeletion(r.machine.LeaderEpoch(), offset)
	r.log.advanceStart(offset)
	r.logAdvanced()
}

// cleanUp does the periodic work that the scenario's storage asks for.
func (r *replica) cleanUp() {
	switch committed := r.machine.HighWatermark(); {
	case r.storage == queued && r.machine.Role() == isr.Leader && committed > r.log.start && r.chance(0.8):
		r.deleteRecords(min(committed, r.keptFrom))
	case r.storage == compacted && r.chance(0.2):
		r.compact()
	}
}

func (r *replica) compact() { r.log.compact(min(r.machine.HighWatermark(), r.log.durable)) }

func (r *replica) receive(p packet) {
	r.inbox = append(r.inbox, p)
	r.drainInbox()
}

func (r *replica) drainInbox() {
	for len(r.inbox) > 0 && !r.appending {
		p := r.inbox[0]
		r.inbox, r.frame = r.inbox[1:], p.records
		if r.hooks.message != nil {
			r.hooks.message(r, &p.message)
		}
		r.act(r.machine.Step(nil, r.runningTime(), p.message))
	}
}

// act carries out the actions of one event, and then lets the clients look at the replica.
func (r *replica) act(actions []isr.Action) {
	r.stats.Actions += len(actions)
	for _, a := range actions {
		if r.hooks.action != nil {
			r.hooks.action(&a)
		}
		r.carryOut(a)
	}
	for to, s := range r.senders {
		if s != nil {
			r.scheduleFrame(isr.BrokerID(to), s)
		}
	}
	r.checkLatestOffset()
}

func (r *replica) carryOut(a isr.Action) {
	switch a.Kind {
	case isr.BeginEpoch, isr.Append, isr.Truncate, isr.Restart, isr.DiscardCopy, isr.Restore:
		r.startOperation(a)
	case isr.DiscardCorrupt:
		r.discardCorrupt()
	case isr.KeepCommitted:
		r.violate(ErrAcknowledgedLost, "broker %d has %d committed offsets of p%d that its leader lacks", r.id, a.Lost, r.index)
	case isr.AdvanceLogStart:
		if a.Offset > r.log.durable {
			r.violate(ErrRetryStoredTwice, "broker %d deletes offset %d of p%d before its flush", r.id, r.log.durable, r.index)
			return
		}
		r.log.advanceStart(a.Offset)
		r.post("stored start", r.id, nil, 0, r.logAdvanced)
	case isr.KeepFrom:
		r.keptFrom = a.Offset
	case isr.SetHighWatermark:
		if r.machine.Role() == isr.Leader {
			r.histories[r.index].commits++
		}
		r.acknowledge(isr.AcksAll, a.Offset)
		r.consume(a.Offset)
	case isr.AcknowledgeLocal:
		r.acknowledge(isr.AcksLeader, a.Offset)
	case isr.FailAppends:
		r.waiting = slices.DeleteFunc(r.waiting, func(w waitingAppend) bool {
			if w.acks == a.Acks {
				r.tracef("fails %s: %v", w.record.value, a.Err)
			}
			return w.acks == a.Acks
		})
	case isr.Send:
		if m := a.Message; m.Kind == isr.Diverged {
			r.tracef("tells broker %d that it has diverged: epoch %d ends at offset %d", m.To, m.LastEpoch, m.EndOffset)
		}
		r.network.send(r.process, packet{r.index, a.Message, nil})
	case isr.StartSending:
		r.tracef("sends to broker %d from offset %d", a.Message.To, a.Message.Offset)
		r.senders[a.Message.To] = &sender{subscription: a.Message.Subscription, last: isr.Message{EndOffset: a.Message.Offset}}
	case isr.StopSending:
		r.senders[a.Message.To] = nil
	case isr.Propose:
		r.propose(*a.Proposal)
	case isr.SetTimer:
		r.timers++
		timer := r.timers
		r.post(timerEvent, r.id, nil, a.At-r.runningTime(), func() {
			if timer == r.timers {
				r.act(r.machine.Tick(nil, r.runningTime()))
			}
		})
	}
}

// operation is a log operation with what it needs to know from its beginning.
type operation struct {
	isr.Action
	records []record // of an Append
	tier    *isr.Tier
	leader  isr.BrokerID // isr.NoLeader unless the replica follows
	epoch   isr.LeaderEpoch
}

// startOperation runs a log operation in the background. Sometimes it fails without an effect.
func (r *replica) startOperation(a isr.Action) {
	s, delay := r.machine.State(), r.latency()
	op := operation{Action: a, tier: s.Tier, leader: isr.NoLeader, epoch: s.LeaderEpoch}
	if r.machine.Role() == isr.Follower {
		op.leader = s.Leader
	}
	if a.Kind == isr.Append {
		op.records, r.appending, delay = r.frame, true, delay/10
	}
	r.post("log operation", r.id, op, delay, func() {
		err := errDisk
		if !r.chance(r.network.lossRate) {
			err = r.changeLog(op)
		}
		r.appending = false
		wasLeader := r.machine.Role() == isr.Leader
		r.act(r.machine.LogOperationDone(nil, r.runningTime(), err))
		if !wasLeader && r.machine.Role() == isr.Leader {
			r.checkNewLeader()
		}
		r.drainInbox()
	})
}

func (r *replica) changeLog(op operation) error {
	switch op.Kind {
	case isr.BeginEpoch:
		r.tracef("begins epoch %d at offset %d", op.LeaderEpoch, r.log.LogEndOffset())
		r.log.epochs.Assign(int32(op.LeaderEpoch), r.log.LogEndOffset())
	case isr.Append:
		return r.appendFrame(op)
	case isr.Truncate:
		if end := r.log.LogEndOffset(); op.Offset < end {
			r.tracef("truncates from offset %d to %d", end, op.Offset)
			r.stats.Truncations++
		}
		r.log.truncate(op.Offset)
	case isr.DiscardCopy:
		r.tracef("discards its compacted log")
		r.stats.DiscardedCopies++
		r.log.truncate(r.log.start)
	case isr.Restart:
		return r.restart(op)
	case isr.Restore:
		r.restore(op.tier)
	}
	return nil
}

// askLeader returns the log of the leader that an operation follows, or nil unless that is within reach and leads in the same epoch.
func (r *replica) askLeader(op operation) *memoryLog {
	if r.copyOn(op.leader) == nil {
		return nil
	}
	leader := r.world.node(op.leader).process.replicas[r.index]
	if leader == nil || leader.machine.Role() != isr.Leader || leader.machine.LeaderEpoch() != op.epoch {
		return nil
	}
	return leader.log
}

func (r *replica) appendFrame(op operation) error {
	if r.diskFull() {
		return errDisk
	}
	if !slices.Contains(op.records, gap) || r.hooks.omitEpochs {
		r.append(op.records...)
		return nil
	}
	leader := r.askLeader(op)
	if leader == nil || leader.start > r.log.LogEndOffset() {
		return errNoAnswer
	}
	for _, rec := range op.records {
		r.log.epochs.Assign(leader.EpochForOffset(r.log.LogEndOffset()), r.log.LogEndOffset())
		r.append(rec)
	}
	return nil
}

func (r *replica) restart(op operation) error {
	var deleted []record
	if op.leader != isr.NoLeader && op.Offset > 0 && !r.hooks.omitProducers {
		leader := r.askLeader(op)
		if leader == nil {
			return errNoAnswer
		}
		deleted = leader.recordsBelow(op.Offset)
	}
	r.tracef("discards its log and begins at offset %d", op.Offset)
	r.stats.Restarts++
	r.log.restart(op.Offset, deleted)
	return nil
}

func (r *replica) acknowledge(acks isr.Acks, end int64) {
	r.waiting = slices.DeleteFunc(r.waiting, func(w waitingAppend) bool {
		due := w.acks == acks && w.offset < end
		if due {
			if r.trace != nil && r.random == nil { // too many for the trace of a random run
				r.tracef("acknowledges %s at offset %d", w.record.value, w.offset)
			}
			r.checkAcknowledged(w)
		}
		return due
	})
}

func (r *replica) propose(request isr.AlterPartition) {
	c, id := &r.controller, partitionID(r.index)
	c.request("proposal", r.id, request, func() election.Decision {
		if r.hooks.proposal != nil {
			r.hooks.proposal(&c.image, id, &request)
		}
		d, err := c.active.AlterPartition(&c.image, r.now, id, request)
		if err != nil && len(d.Records) == 0 {
			r.world.tracef("controller: p%d ignores an ISR change from broker %d: %v", r.index, r.id, err)
		}
		return d
	})
}

// scheduleFrame sends a frame soon if the follower lacks records or news.
func (r *replica) scheduleFrame(to isr.BrokerID, s *sender) {
	upToDate := s.last.Kind == isr.Frame && s.last.EndOffset >= r.log.LogEndOffset() &&
		s.last.HighWatermark == r.machine.HighWatermark() && s.last.LogStartOffset == r.log.start
	if upToDate || s.scheduled || s.last.Kind == isr.OutOfRange {
		return
	}
	offset := s.last.EndOffset
	n := 8 + r.upTo(24)
	for offset >= r.log.start && offset+n < r.log.LogEndOffset() && r.log.at(offset+n-1) == gap {
		n++
	}
	records := r.log.read(offset, n)
	records = records[:r.log.readableTo(offset, offset+int64(len(records)))-offset]
	if len(records) == 0 && offset >= r.log.start && offset < r.log.LogEndOffset() {
		return // until the record is repaired
	}
	s.scheduled = true
	r.post("frame", to, []any{s, offset, records}, r.between(ms, 3*ms), func() {
		m, ok := r.machine.Frame(to, s.subscription, offset, offset+int64(len(records)))
		if ok && r.senders[to] == s {
			s.last, s.scheduled = m, false
			r.network.send(r.process, packet{r.index, m, records})
			r.scheduleFrame(to, s)
		}
	})
}
