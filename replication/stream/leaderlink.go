package stream

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"millrace/net/handoff"
	"millrace/replication/isr"
	"millrace/segment"
)

// A leader pushes record batches to a follower in frames. A stream has two connections for them: the tail connection for
// recent batches that are in memory, and the catch-up connection for the others. The follower limits the bytes in flight
// by granting credit. See the package comment.

// One write on the tail connection carries at most about this many frames and bytes of batches. A blocked write keeps the
// log's buffers for those batches in use, and the limits bound that memory.
const (
	maxWriteFrames = 256
	maxWriteBytes  = 1 << 20
)

var errNoBatches = errors.New("no batches below the log end offset")

// segmentFile is implemented by the Ref of a segment.Range that refers to a file.
type segmentFile interface {
	// LoadForReplica brings n bytes at off into the page cache.
	LoadForReplica(off int64, n int) error
	// Unreadable records that the disk has failed to read a part of the file.
	Unreadable()
}

// leaderLink is the leader's end of one connection. Its reader (read) handles the follower's messages and returned
// credit. Its writer (write) asks the stream's scheduler for turns, each of which permits one subscription to send one
// frame.
//
// A frame goes through four steps:
//
//  1. Its batches are read from the log.
//  2. It is prepared: its batches are compressed, and its record is built. A record is the unit of the stream's wire
//     format, not a Kafka record.
//  3. It is committed: the scheduler charges it to the follower's credit.
//  4. It is written to the socket.
//
// On the tail connection the writer does all steps itself. On the catch-up connection each frame gets a goroutine, which may
// wait for the disk.
type leaderLink struct {
	link
	stream     *leaderStream
	queue      *sendQueue // the scheduler's queue for this connection
	compressor compressor

	// writeMu serializes the writes to the socket, which on the catch-up connection come from several goroutines. There it
	// is held from the commit of a frame to the end of its write, so frames are written in the order of their credit.
	writeMu    sync.Mutex
	catchUpOut output          // for catch-up frames; guarded by writeMu
	ranges     []segment.Range // reused for the batches of each tail frame; belongs to the writer
}

// newLeaderLink returns the link for a new connection of s. The follower's hello sets the window and the compression.
func newLeaderLink(s *leaderStream, sock *socket, queue *sendQueue, hello *record) *leaderLink {
	l := &leaderLink{link: link{socket: sock, wake: newWriterSignal()}, stream: s, queue: queue}
	queue.wake = l.wake
	queue.windowBytes = hello.creditBytes
	l.compressor.init(hello.codec)
	l.compressor.memory = s.transport.memory.compressedSemaphore
	return l
}

func (l *leaderLink) isTail() bool { return l.queue == &l.stream.scheduler.tail }

// tick lets the compressor choose its codec, and then checks the time limits of the connection as link.tick does. The
// follower may be silent for silenceTicks.
func (l *leaderLink) tick(silenceTicks int) error {
	// The compressor takes the time that the follower waits for data as a sign of a slow network. Tell it how much delay the
	// writer itself has caused, which must not count.
	l.compressor.tick(time.Duration(l.socket.writer.localDelayNanos.Swap(0)))
	return l.link.tick(silenceTicks)
}

// read handles the follower's records until the connection fails.
func (l *leaderLink) read() error {
	var r record
	for {
		if err := l.socket.input.readRecord(&r); err != nil {
			return err
		}
		if err := l.handleBuffered(&r); err != nil {
			return err
		}
	}
}

// handleBuffered handles r and the records that have arrived with it. Their progress reports may commit many appends,
// and each event loop is woken only once for all of them.
func (l *leaderLink) handleBuffered(r *record) error {
	scope := handoff.Begin() // holds back all wake-ups until Wake
	defer scope.Wake()
	for {
		if err := l.handle(r); err != nil {
			return err
		}
		if !l.socket.input.hasRecord() {
			return nil
		}
		if err := l.socket.input.readRecord(r); err != nil {
			return err
		}
	}
}

// handle handles one record of the follower. Messages are valid only on the tail connection.
func (l *leaderLink) handle(r *record) error {
	switch {
	case r.typ == messageRecord && fromFollower(r.message.Kind) && l.isTail():
		l.stream.deliver(r)
	case r.typ == creditRecord:
		return l.stream.scheduler.returnCredit(l.queue, r.lane, r.creditBytes)
	case r.typ == starvedRecord: // the follower reports how long it has waited for data
		l.compressor.starvedNs.Add(int64(r.starved))
	case r.typ == keepAliveRecord: // needs no action
	default:
		return r.unexpected()
	}
	return nil
}

// write runs the writer until the connection fails or the stream ends.
func (l *leaderLink) write() error { return l.runWriter(l.stream.ctx, l.writeDue) }

// writeDue collects everything that is ready to be sent, and sends it in one write. Catch-up frames are only started here:
// their goroutines write them.
func (l *leaderLink) writeDue() error {
	if l.isTail() {
		l.stream.addRefusals(&l.out)
		l.addTailFrames()
	} else {
		l.startCatchUpFrames()
	}
	l.stream.scheduler.addCreditRequests(l.queue, &l.out)
	l.addKeepAlive()
	if l.out.empty() {
		return nil
	}
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	return l.socket.flush(&l.out)
}

// addTailFrames adds the frames for one write. Whatever is not in memory is left to the catch-up connection, and so is
// a new subscription that is more than one frame behind.
func (l *leaderLink) addTailFrames() {
	scheduler := &l.stream.scheduler
	for n := 0; n < maxWriteFrames && l.out.payloadBytes < maxWriteBytes; n++ {
		t, ok := scheduler.next(l.queue)
		if !ok {
			return
		}
		f := frame{turn: t, batches: l.ranges}
		const mayBlock = false
		f.read(mayBlock)
		notInMemory := errors.Is(f.err, segment.ErrWouldBlock) || slices.ContainsFunc(f.batches, isFileRange)
		// t.first is set if the subscription has had no frame yet.
		startsFarBehind := t.first && f.err == nil && f.end < t.logEndOffset
		if notInMemory || startsFarBehind {
			scheduler.divert(t) // ends the turn, and moves the subscription to the catch-up connection
		} else if l.prepare(&f) {
			l.commit(&f, &l.out)
		}
		l.ranges = release(f.batches) // releases the batches that commit has not taken, and keeps the empty slice
	}
	l.wake.raise() // this write is full, so have the writer run again for the remaining frames
}

// startCatchUpFrames starts a goroutine for each frame that there is credit for. A read that waits for the disk thus
// holds up neither other partitions nor keep-alives.
func (l *leaderLink) startCatchUpFrames() {
	for {
		t, ok := l.stream.scheduler.next(l.queue)
		if !ok {
			return
		}
		go l.sendCatchUpFrame(t)
	}
}

// sendCatchUpFrame reads, prepares and writes the frame of one turn. If readThrottled or prepare reports false, that
// method has already ended the turn.
func (l *leaderLink) sendCatchUpFrame(t turn) {
	f := frame{turn: t}
	defer func() { release(f.batches) }()
	if !l.readThrottled(&f) {
		return
	}
	f.load()
	if !l.prepare(&f) {
		return
	}
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	l.commit(&f, &l.catchUpOut)
	if !l.catchUpOut.empty() {
		if err := l.socket.flush(&l.catchUpOut); err != nil {
			l.stream.fail(err)
		}
	}
}

// prepare builds the record of a frame that has been read, and compresses its batches. If the subscription has ended,
// prepare ends the turn and reports false.
//
// If the frame's offset is below the log start offset, the record is an OutOfRange message instead. After any other failed
// read it is an empty frame, and the scheduler repeats the read later.
func (l *leaderLink) prepare(f *frame) bool {
	s := f.sender
	// replica.Frame returns the frame's message, or false if the subscription has ended. It must be called after the read,
	// because its success then proves that the log was not truncated during the read.
	m, ok := s.replica.Frame(l.stream.follower, s.subscription, f.offset, f.end)
	if !ok {
		l.stream.scheduler.stop(s)
		return false
	}
	if m.Kind != isr.Frame { // OutOfRange: the offset is below the log start offset
		f.batches = release(f.batches)
	} else if f.err != nil && f.readErrors == 0 { // log only the first of consecutive failures
		l.stream.transport.opts.Logger.Warn("failed to read the log for a follower; retrying", "follower", l.stream.follower,
			"topic_id", fmt.Sprintf("%x", s.partition.Topic), "partition", s.partition.Index, "offset", f.offset, "err", f.err)
	}
	f.record = record{typ: messageRecord, partition: s.partition, message: m, size: segment.BytesIn(f.batches)}
	f.record.wireSize = f.record.size
	f.batches = l.compressor.compress(&f.record, f.batches)
	return true
}

// commit ends the frame's turn, and moves the frame to out if the scheduler accepts it. The scheduler refuses the frame if
// the subscription has ended, or if other frames have used up the credit meanwhile.
func (l *leaderLink) commit(f *frame, out *output) {
	readFailed := f.err != nil
	if l.stream.scheduler.commit(f.turn, &f.record, readFailed) {
		out.add(&f.record, f.batches)
		// out owns the references now, so the caller must not find them in f.batches and release them.
		clear(f.batches)
		f.batches = f.batches[:0]
	}
}

// frame is a frame in preparation.
type frame struct {
	turn
	batches []segment.Range
	end     int64 // the offset after the batches; turn.offset if there are none
	err     error // why the read has failed; if set, there are no batches
	record  record
}

// read sets batches, end and err from the log. If block is false and the read would wait for the disk, err is
// segment.ErrWouldBlock.
func (f *frame) read(block bool) {
	f.end = f.offset
	if f.offset >= f.logEndOffset {
		return // an empty frame, which only carries the leader's offsets
	}
	var err error
	f.batches, f.end, err = f.sender.replica.Read(f.batches, f.offset, frameBytes, block)
	readNothing := len(f.batches) == 0 || f.end <= f.offset
	if err == nil && readNothing {
		err = errNoBatches
	}
	if err != nil {
		f.discard(err)
	}
}

// load brings the file ranges into the page cache, so that sendfile does not wait for the disk, or fail halfway, while
// it occupies the connection.
func (f *frame) load() {
	for _, r := range f.batches {
		if file, ok := r.Ref.(segmentFile); ok && isFileRange(r) {
			if err := file.LoadForReplica(r.Off, r.Len); err != nil {
				file.Unreadable()
				f.discard(err)
				return
			}
		}
	}
}

// discard makes the frame empty after a failed read.
func (f *frame) discard(err error) {
	f.batches = release(f.batches)
	f.end = f.offset
	f.err = err
}

func isFileRange(r segment.Range) bool { return r.Mem == nil }
