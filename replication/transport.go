package replication

import (
	"errors"
	"log/slog"
	"slices"

	"millrace/replication/election"
	"millrace/replication/isr"
	"millrace/replication/stream"
	"millrace/segment"
	"millrace/segment/batch"
	epochcache "millrace/segment/epoch"
)

// This file connects the partitions to package stream, which carries the replication protocol between brokers. A follower
// subscribes to its leader, and the leader then sends it frames: messages with batches and the leader's offsets.
// streamBroker and streamReplica implement the interfaces through which the transport calls in. appendAsFollower is the
// follower's end of a subscription, and sender is the leader's.
//
// A follower handles a frame in these steps, all of which begin in TryStep:
//
//  1. The replica's state machine (Partition.replica) gets the frame's header. It returns actions, which Partition.act carries
//     out. One of them may be to append the batches.
//  2. appendAsFollower locks p.changes.endMu, and appends the batches.
//  3. endFollowerAppend unlocks p.changes.endMu, and checks the result.
//  4. logOperationDone reports the result to the state machine.
//
// The goroutine that delivers frames serves many partitions, and must not wait. If step 2 would wait, for the disk or for an
// answer from the leader, TryStep returns a function that completes steps 2 to 4. The transport runs that function on another
// goroutine, with a copy of the batches. p.changes.endMu stays locked meanwhile.

// Throttle limits how fast a follower catches up.
type Throttle = stream.Throttle

// Unlimited is the rate of a Throttle that sets no limit.
const Unlimited = stream.Unlimited

// streamBroker is a Node as the transport sees it.
type streamBroker struct{ n *Node }

func (b streamBroker) Replica(id election.PartitionID) stream.Replica {
	if p := b.n.lookup(id); p != nil {
		return streamReplica{p}
	}
	return nil
}

func (b streamBroker) LeaderLost(leader isr.BrokerID)     { b.reportStreamLost(leader, isr.Follower) }
func (b streamBroker) FollowerLost(follower isr.BrokerID) { b.reportStreamLost(follower, isr.Leader) }

// reportStreamLost tells the replicas that have the given role that their stream with the broker peer has ended. The stream in
// the opposite direction, which the replicas in the other role use, is still intact.
func (b streamBroker) reportStreamLost(peer isr.BrokerID, role isr.Role) {
	for _, p := range b.n.allPartitions() {
		p.mu.Lock()
		if p.replica.Role() == role {
			e := p.newEvent()
			p.act(e, p.replica.StreamLost(e.actions, e.now, peer))
		}
		p.unlock() // releases p.mu, and then runs the callbacks that were queued under it
	}
}

// streamReplica is a Partition as the transport sees it.
type streamReplica struct{ p *Partition }

// Step passes a message to the replica, and appends its batches if the replica accepts them. It may wait for the disk.
func (r streamReplica) Step(m isr.Message, batches []byte) {
	if finish := r.TryStep(m, batches); finish != nil {
		finish(batches)
	}
}

// TryStep is Step that does not wait. If it would have to, it returns a function that does the rest, which the transport
// must call with the same batches or a copy of them.
func (r streamReplica) TryStep(m isr.Message, batches []byte) (finish func([]byte)) {
	p := r.p
	p.mu.Lock()
	e := p.newEvent()
	e.cause = m.Kind
	mustAppend := p.act(e, p.replica.Step(e.actions, e.now, m))
	p.unlock()
	if !mustAppend {
		return nil
	}
	rest, err := p.appendAsFollower(&m, batches)
	if rest == nil { // the append has ended without waiting
		p.logOperationDone(err)
		return nil
	}
	return func(b []byte) { p.logOperationDone(rest(b)) }
}

// Read returns the batches from offset on for a follower, and the offset after them. block allows it to wait for the disk.
func (r streamReplica) Read(dst []segment.Range, offset int64, maxBytes int, block bool) ([]segment.Range, int64, error) {
	for {
		log := r.p.Log()
		out, info, err := log.Read(dst, segment.ReadOptions{Offset: offset, MaxBytes: maxBytes, Block: block, Mode: segment.ForReplica})
		if errors.Is(err, segment.ErrClosed) && log != r.p.Log() {
			continue // a Swap has replaced the log, so read the new one
		}
		return out, info.NextOffset, err
	}
}

// Frame returns the header of a frame with the batches from offset to end; see isr.Replica.Frame.
func (r streamReplica) Frame(to isr.BrokerID, s isr.Subscription, offset, end int64) (isr.Message, bool) {
	r.p.mu.Lock()
	defer r.p.mu.Unlock()
	return r.p.replica.Frame(to, s, offset, end)
}

// Throttle returns the limits for a follower that is catching up, or false if there are none. A follower is never
// throttled while the high watermark waits for it.
func (r streamReplica) Throttle(follower isr.BrokerID) (Throttle, bool) {
	r.p.mu.Lock()
	inSync := r.p.replica.WaitsFor(follower)
	r.p.mu.Unlock()
	if throttle := r.p.node.opts.Throttle; throttle != nil && !inSync {
		return throttle(r.p.ID(), follower)
	}
	return Throttle{}, false
}

// LogDir returns a value that identifies the replica's log dir.
func (r streamReplica) LogDir() any { return r.p.Log().Dir() }

// appendAsFollower appends the batches of a frame. If it would have to wait, it returns a function that does the rest
// and must be called with the same bytes. After an error the replica subscribes again from its log end offset.
//
// The lock p.changes.endMu keeps out a truncation, and a Swap, which replaces the log when it moves to another log dir.
func (p *Partition) appendAsFollower(frame *isr.Message, batches []byte) (rest func([]byte) error, _ error) {
	// The leader reads the batches from its file only while it sends them. If the leader is deposed and truncates meanwhile,
	// the frame can hold the records of a later leader, which need not continue this log (KAFKA-18723).
	lastEpoch, hasGap := scanHeaders(batches, frame.Offset)
	if lastEpoch > int32(frame.Subscription.LeaderEpoch) {
		return nil, errStaleFrame
	}
	// If a Swap or a truncation holds the lock, the append fails. Waiting would hold up all the other partitions that this
	// goroutine serves.
	if !p.changes.endMu.TryLock() {
		return nil, segment.ErrWouldBlock
	}
	end := frame.EndOffset
	if hasGap && lastEpoch > p.Log().LeaderEpoch() {
		// The frame begins a new leader epoch, and compaction may have removed the first records of that epoch. Only the
		// leader knows where the epoch begins, and asking it blocks, so that is left to the returned function.
		leader, epoch := frame.From, frame.Subscription.LeaderEpoch
		return func(b []byte) error {
			return p.endFollowerAppend(end, p.appendWithLeaderEpochs(leader, epoch, b))
		}, nil
	}
	remaining, err := p.Log().TryAppendAsFollower(batches)
	if errors.Is(err, segment.ErrWouldBlock) {
		// remaining is the suffix of batches that is not appended yet. b may be a copy, so only the length of remaining is used.
		return func(b []byte) error {
			suffix := b[len(b)-len(remaining):]
			return p.endFollowerAppend(end, p.Log().AppendAsFollower(suffix))
		}, nil
	}
	return nil, p.endFollowerAppend(end, err)
}

// endFollowerAppend unlocks p.changes.endMu after the append of a frame that should end at the offset end. err is the
// result of the append. endFollowerAppend logs a failure, and returns the error to report to the replica.
func (p *Partition) endFollowerAppend(end int64, err error) error {
	p.changes.endMu.Unlock()
	switch {
	case err == nil && p.LogEndOffset() != end:
		return errStaleFrame
	case err == nil || p.Role() == isr.Stopped: // nothing to log
	case errors.Is(err, batch.ErrCorrupt) || errors.Is(err, segment.ErrInvalidBatch):
		p.node.corruptionLog.log(p.node.opts.Logger, slog.LevelError, "refused a corrupt batch from the leader",
			"partition", p.String(), "leader", p.State().Leader, "err", err)
		return errors.Join(isr.ErrCorruptFrame, err) // the replica then asks the leader to verify its log
	default:
		p.logFailure(slog.LevelWarn, "failed to append the leader's batches; retrying", err)
	}
	return err
}

// errStaleFrame means that the batches of a frame are not those that its header describes.
var errStaleFrame = errors.New("the leader's log changed while a frame was being sent")

// scanHeaders returns the highest leader epoch of the batches, which should begin at expectedOffset. hasGap reports
// signs of compaction: a batch begins later than expected, or has no records. The scan stops at a malformed batch, which
// the log refuses.
func scanHeaders(batches []byte, expectedOffset int64) (epoch int32, hasGap bool) {
	epoch = -1
	for b := batch.Batch(batches); len(b) >= batch.HeaderSize; b = b[b.Size():] {
		if b.Size() < batch.HeaderSize || b.Size() > len(b) {
			break
		}
		epoch = max(epoch, b.LeaderEpoch())
		hasGap = hasGap || b.BaseOffset() > expectedOffset || b.Count() == 0
		expectedOffset = b.NextOffset()
	}
	return epoch, hasGap
}

// appendWithLeaderEpochs appends compacted batches, and asks the leader where their leader epochs begin. The batches alone
// do not show that. For example:
//
//  1. Epoch 5 begins at offset 100, but compaction has removed the offsets 100 to 109.
//  2. Going by the batches, this log would record that epoch 4 ends at offset 110.
//  3. This replica becomes the leader. A follower subscribes that has uncommitted records of epoch 4 up to offset 105.
//  4. The follower's log would seem to match, and the follower would keep those records.
func (p *Partition) appendWithLeaderEpochs(leader int32, epoch isr.LeaderEpoch, batches []byte) error {
	ctx, cancel := p.contextWhileStatus(newStatus(isr.Follower, epoch)) // ends when the role or the leader epoch changes
	defer cancel()
	encodedEpochs, err := p.askLeader(ctx, leader, p.LogEndOffset(), wantEpochs)
	if err != nil {
		return err
	}
	if len(encodedEpochs) == 0 { // a leader that runs Millrace 1.0 does not send its epochs
		return p.Log().AppendAsFollower(batches)
	}
	epochs, err := epochcache.Parse(encodedEpochs)
	if err != nil {
		return err
	}
	if epochs.Latest() != int32(epoch) { // the answer must be from the frame's leader epoch
		return errStaleFrame
	}
	return p.Log().AppendWithEpochs(batches, epochs.Entries())
}

// sender is the leader's end of one follower's subscription.
type sender struct {
	*stream.Sender
	follower isr.BrokerID
}

// ExpectFollowerReads tells a leader that it has referred a consumer to a follower (KIP-392). From then on the
// followers learn each high watermark at once. The next leader need not be told, because a new leader epoch sends
// consumers back to the leader.
func (p *Partition) ExpectFollowerReads() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.expectsFollowerReads = true
	p.notifySenders()
}

// The following methods require p.mu.

// startSending begins to send frames to the follower m.To, in place of its earlier subscription.
func (p *Partition) startSending(m isr.Message) {
	p.stopSending(m.To)
	s := p.node.transport.StartSending(p.ID(), streamReplica{p}, m, p.streamOffsets())
	p.senders = append(p.senders, sender{s, m.To})
}

func (p *Partition) stopSending(follower isr.BrokerID) {
	if i := slices.IndexFunc(p.senders, func(s sender) bool { return s.follower == follower }); i >= 0 {
		p.senders[i].Stop()
		p.senders = slices.Delete(p.senders, i, i+1)
	}
}

// notifySenders gives the current offsets to each sender, which sends a frame if its follower needs one.
func (p *Partition) notifySenders() {
	if len(p.senders) == 0 {
		return
	}
	offsets := p.streamOffsets()
	for _, s := range p.senders {
		s.Notify(offsets)
	}
}

func (p *Partition) streamOffsets() stream.Offsets {
	log := p.Log()
	return stream.Offsets{
		LogStartOffset: log.LogStartOffset(), HighWatermark: p.replica.HighWatermark(), LogEndOffset: log.LogEndOffset(),
		FollowerReads: p.expectsFollowerReads,
	}
}
