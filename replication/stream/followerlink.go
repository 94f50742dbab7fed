package stream

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/net/handoff"
	"millrace/net/peer"
	"millrace/net/wait"
	"millrace/replication/election"
	"millrace/replication/isr"
)

// smallFrameBytes is the size below which the reader appends a frame itself, instead of waking the goroutine of its lane.
const smallFrameBytes = inputBufferBytes / 2

// followerLink is the follower's end of one connection. The leader pushes frames over it, which are messages with record
// batches. Each log dir of the follower has a lane with its own flow control: a frame uses up credit of its lane, and the
// follower returns that credit after the append.
//
// Three kinds of goroutine use a followerLink:
//
//   - The reader (read) receives frames and queues them by lane.
//   - One goroutine for each lane (runLane) delivers the queued frames to their replicas, which append them.
//   - The writer (write) sends the replicas' messages, and returns the credit of the delivered frames to the leader.
//
// The reader never waits for an append, so a hung disk stops only its own lane.
type followerLink struct {
	link
	subscriber  *subscriber
	ctx         context.Context         // ends with the stream
	fail        context.CancelCauseFunc // ends the stream
	windowBytes int64                   // bytes of credit for each lane

	// memoryOfLane has, for each lane, the semaphore that bounds the queued frames of the lane's log dir. The two
	// connections of the stream share it.
	memoryOfLane *laneMemory

	mu    sync.Mutex     // guards lanes and their queues
	lanes []*receiveLane // the lanes that the leader has used; only the reader adds to it

	// scope is set while the reader appends frames that have arrived together, and is otherwise nil. Until endScope, it
	// defers the wake-up of the log dir's writer, so that these frames share a commit group.
	scope *handoff.Scope

	// Owned by the writer.
	messages  []envelope    // reused by addMessages
	laneOfDir map[any]uint8 // keyed by Replica.LogDir
}

// receiveLane is the follower's queue of frames for one log dir. Its counters are running totals of credit, in bytes.
// Invariant: returnedCredit <= processedCredit <= receivedCredit.
type receiveLane struct {
	id   uint8
	wake signal // wakes runLane

	queue wait.Queue[receivedFrame]

	// finishing counts the goroutine, if any, that finishes an append which the reader has begun (deliverInPlace).
	finishing sync.WaitGroup

	receivedCredit  int64        // for the frames that have arrived; belongs to the reader
	processedCredit atomic.Int64 // for the frames that have been delivered
	returnedCredit  atomic.Int64 // given back to the leader
	requestedCredit atomic.Int64 // the leader is waiting for the credit up to here
}

// receivedFrame is a frame in the queue of a lane.
type receivedFrame struct {
	record
	batches *buffer // as on the wire; nil if there are none
}

// read handles the leader's records until the connection fails. A record here is a unit of the stream protocol, such as a
// frame or a keep-alive, and not a Kafka record.
func (l *followerLink) read() error {
	defer l.dropFrames()
	defer l.endScope()
	var r record
	for {
		// readRecord may wait for the socket unless a whole record is buffered.
		if !l.socket.input.hasRecord() {
			l.endScope()
		}
		if err := l.socket.input.readRecord(&r); err != nil {
			return err
		}
		if err := l.handleRecord(&r); err != nil {
			return err
		}
	}
}

// handleRecord acts on one record from the leader.
func (l *followerLink) handleRecord(r *record) error {
	switch {
	case r.typ == keepAliveRecord:
		return nil
	case r.typ == creditRequestRecord:
		l.requestCredit(r.lane)
		return nil
	case r.typ != messageRecord || fromFollower(r.message.Kind): // not a record that a leader sends
		return r.unexpected()
	case r.lane == noLane: // the leader refuses a subscription; that message has no batches
		l.deliver(r, nil)
		return nil
	}
	return l.receiveFrame(r)
}

// endScope wakes the goroutines to which the reader has given work, such as a log dir's writer. The reader must call it
// before it waits. It does nothing if l.scope is nil.
func (l *followerLink) endScope() {
	l.scope.Wake()
	l.scope = nil
}

// receiveFrame reads the batches of r, and queues them for their lane. It delivers a small frame itself if the lane is idle.
func (l *followerLink) receiveFrame(r *record) (err error) {
	lane := l.lane(r.lane)
	// The leader may start a frame of any size while some credit is left, so the cost of r is not part of this check.
	if lane.receivedCredit-lane.returnedCredit.Load() >= l.windowBytes {
		return fmt.Errorf("%w: a frame without credit", errProtocol)
	}
	// Only in an idle lane can the reader deliver a frame without overtaking an earlier one.
	laneIdle := lane.processedCredit.Load() == lane.receivedCredit
	lane.receivedCredit += r.creditCost()
	if laneIdle && r.codec == codecNone && r.size < smallFrameBytes {
		return l.deliverInPlace(lane, r)
	}
	l.endScope() // readBatches may wait for memory or for the socket
	f := receivedFrame{record: *r}
	if r.wireSize > 0 {
		f.batches, err = l.readBatches(r)
		if err != nil {
			return err
		}
	}
	l.mu.Lock()
	lane.queue.Push(f)
	l.mu.Unlock()
	lane.wake.raise()
	return nil
}

// deliverInPlace delivers a frame straight from the input buffer. If the append has to wait, another goroutine finishes
// it with a copy of the batches. A lane has at most one such copy, so the copy needs no memory reservation.
func (l *followerLink) deliverInPlace(lane *receiveLane, r *record) error {
	if l.socket.input.reader.Buffered() < r.size {
		l.endScope() // input.next will wait for the rest of the batches
	}
	batches, err := l.socket.input.next(r.size)
	if err != nil {
		return err
	}
	if l.scope == nil {
		l.scope = handoff.Begin()
	}
	l.socket.counters.payloadReceived.Add(int64(r.size))
	// TryStep never waits. If the append would have to, it returns the remaining work as finish. A frame without a replica
	// is dropped.
	var finish func([]byte)
	if replica := l.recipient(r); replica != nil {
		finish = replica.TryStep(r.message, batches)
	}
	cost := r.creditCost()
	if finish == nil {
		l.endDelivery(lane, cost)
		return nil
	}
	kept := slices.Clone(batches)
	lane.finishing.Go(func() {
		finish(kept)
		l.endDelivery(lane, cost)
	})
	return nil
}

// readBatches waits until the lane's log dir has memory for the batches of r, and reads them.
func (l *followerLink) readBatches(r *record) (*buffer, error) {
	reserved := reservation{semaphore: l.memoryOfLane[r.lane].Load(), bytes: bufferBytes(r.wireSize)}
	if r.codec != codecNone {
		reserved.bytes += int64(r.size) // for the decompressed copy
	}
	if err := reserved.acquire(l.ctx); err != nil {
		return nil, err
	}
	b, err := l.socket.input.readBatches(r.wireSize)
	if err != nil {
		reserved.release()
		return nil, err
	}
	b.memory = reserved
	return b, nil
}

// lane returns the lane with the given ID, and starts it if it is new. Only the reader may call it. No other goroutine changes
// l.lanes, so the search needs no lock.
func (l *followerLink) lane(id uint8) *receiveLane {
	for _, lane := range l.lanes {
		if lane.id == id {
			return lane
		}
	}
	lane := &receiveLane{id: id, wake: newSignal()}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lanes = append(l.lanes, lane)
	go l.runLane(lane)
	return lane
}

// requestCredit handles a creditRequestRecord: the credit of the frames received so far is returned as soon as they are
// processed. The leader asks for this before it moves a subscription to the stream's other connection.
func (l *followerLink) requestCredit(id uint8) {
	lane := l.lane(id)
	lane.requestedCredit.Store(lane.receivedCredit)
	// Wake the writer for the credit that is ready now. endDelivery wakes it for the rest.
	if lane.returnedCredit.Load() < lane.processedCredit.Load() {
		l.wake.raise()
	}
}

// dropFrames frees the queued frames when the connection has failed. A lane with a hung disk would hold them forever.
func (l *followerLink) dropFrames() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, lane := range l.lanes {
		for lane.queue.Len() > 0 {
			lane.queue.Pop().batches.Release()
		}
	}
}

// runLane delivers the frames of a lane, one at a time. One delivery may overlap the end of the stream. That is safe,
// because a replica drops the frames of a subscription that has ended.
func (l *followerLink) runLane(lane *receiveLane) {
	for lane.wake.await(l.ctx) {
		for f, ok := l.nextFrame(lane); ok; f, ok = l.nextFrame(lane) {
			lane.finishing.Wait() // an earlier frame from deliverInPlace must be appended first
			if err := l.deliverFrame(&f); err != nil {
				l.fail(err)
				return
			}
			l.endDelivery(lane, f.creditCost())
		}
	}
}

func (l *followerLink) nextFrame(lane *receiveLane) (receivedFrame, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if lane.queue.Len() == 0 {
		return receivedFrame{}, false
	}
	return lane.queue.Pop(), true
}

// endDelivery records that a frame of the given cost was processed. Credit usually travels with the next progress report or
// keep-alive, which saves a message for each frame.
func (l *followerLink) endDelivery(lane *receiveLane, cost int64) {
	processed := lane.processedCredit.Add(cost)
	// Wake the writer only if the leader has asked for this credit, or if a quarter of the window is ready to be
	// returned. In the second case the credit goes back early, so that the leader does not run out of it.
	if processed <= lane.requestedCredit.Load() || processed-lane.returnedCredit.Load() >= l.windowBytes/4 {
		l.wake.raise()
	}
}

// deliverFrame decompresses a queued frame if necessary, delivers it and releases its buffer. It waits for the append.
func (l *followerLink) deliverFrame(f *receivedFrame) error {
	defer f.batches.Release() // does nothing if f.batches is nil
	var batches []byte
	if f.codec != codecNone {
		plain, err := decompress(f.codec, f.batches.bytes, f.size)
		if err != nil {
			return err
		}
		defer plain.Release()
		batches = plain.bytes
	} else if f.batches != nil {
		batches = f.batches.bytes
	}
	l.socket.counters.payloadReceived.Add(int64(len(batches)))
	l.deliver(&f.record, batches)
	return nil
}

func (l *followerLink) deliver(r *record, batches []byte) {
	if replica := l.recipient(r); replica != nil {
		replica.Step(r.message, batches)
	}
}

// recipient returns the local replica that r is for, or nil if there is none. The caller then drops the message.
// recipient also fills in the message's From and To, which are not on the wire.
func (l *followerLink) recipient(r *record) Replica {
	opts := &l.subscriber.transport.opts
	r.message.From, r.message.To = l.subscriber.leader, opts.ID
	return opts.Broker.Replica(r.partition)
}

func (l *followerLink) write() error { return l.runWriter(l.ctx, l.writeDue) }

// writeDue sends what is due in one write.
func (l *followerLink) writeDue() error {
	// Of the stream's two connections, only the tail connection carries the replicas' messages. The catch-up connection does not.
	if l.socket.conn.Purpose == peer.ReplicaTail {
		l.addMessages()
	}
	l.addCredit()
	l.addKeepAlive()
	if l.out.empty() {
		return nil
	}
	// Report how long the reader has waited for the network, from which the leader chooses its compression. The report is
	// added only to a write that happens anyway.
	if starved := time.Duration(l.socket.reader.starvation.unreportedNanos.Swap(0)); starved > 0 {
		l.out.add(&record{typ: starvedRecord, starved: min(starved, maxStarvedReport)}, nil)
	}
	return l.socket.flush(&l.out)
}

// addMessages adds the unsent messages of the replicas to l.out. A Subscribe names the lane in which the leader must send
// the frames of that subscription.
func (l *followerLink) addMessages() {
	l.messages = l.subscriber.takeMessages(l.messages)
	for _, e := range l.messages {
		r := record{typ: messageRecord, partition: e.partition, message: e.message}
		if e.message.Kind == isr.Subscribe {
			r.lane = l.laneOf(e.partition)
		}
		l.out.add(&r, nil)
	}
}

// laneOf returns the lane of a partition's log dir, and assigns one at the first use of that log dir. Lanes are numbered
// from 1, because 0 is noLane. Log dirs share lanes only if there are more than 255.
func (l *followerLink) laneOf(partition election.PartitionID) uint8 {
	var dir any // nil if the replica is gone, which counts as a log dir of its own
	if replica := l.subscriber.transport.opts.Broker.Replica(partition); replica != nil {
		dir = replica.LogDir()
	}
	if l.laneOfDir[dir] == noLane {
		id := uint8(len(l.laneOfDir)%math.MaxUint8 + 1)
		l.laneOfDir[dir] = id
		l.memoryOfLane[id].Store(l.subscriber.transport.memory.semaphoreForDir(dir))
	}
	return l.laneOfDir[dir]
}

// addCredit returns the credit of the processed frames to the leader, with the next write.
func (l *followerLink) addCredit() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, lane := range l.lanes {
		if bytes := lane.processedCredit.Load() - lane.returnedCredit.Load(); bytes > 0 {
			lane.returnedCredit.Add(bytes)
			l.out.add(&record{typ: creditRecord, lane: lane.id, creditBytes: bytes}, nil)
		}
	}
}
