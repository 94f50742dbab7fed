package server

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"millrace/net/wire"
)

// This file turns the bytes of a connection into requests. The entry point is consume, which gets the bytes that gnet, the
// event loop library, has read. A frame is a 4-byte length prefix and the request that follows it. To begin a request is to
// pass it to Handler.Begin. A frame takes one of two paths:
//
//   - A frame that is complete within one read is copied once, and its request is begun (beginCopy).
//   - Any other frame is assembled in a buffer that grows as the bytes arrive (growFrame, frameFilled). If much of the
//     frame is missing, the rest is read from the socket directly into that buffer (readDirect).
//
// Backpressure applies only between frames. If a budget is used up, the connection is paused and its remaining input is
// held (hold). A frame in progress is never paused, because partial frames could then wait for each other's memory forever.
// If such a frame takes its user beyond the user's share of the request memory, the connection is closed instead (shed).
//
// Memory is charged to the user, that is, counted against its share, for as long as a frame or its request holds it. There
// are two shares (account.go). controlShare applies to small requests, and frameShare to the rest. controlShare is
// the larger one, so that heartbeats and fetches still pass when the same user's producers have reached frameShare.
//
// The connections of a loop take turns. One turn is limited in bytes (readTurnBytes) and in time (beginTurnTime).

// input is the state of a connection's partial frame, and the input that it holds while it is paused. Only the
// connection's loop uses it. A frame passes through these stages, which may span several calls of consume:
//
//  1. Between frames, prefixReceived and frameLen are 0.
//  2. While the length prefix arrives, prefixReceived counts its bytes. parseFrameLength then sets frameLen.
//  3. While the request arrives, receivedBytes counts up to frameLen. frameFilled or beginCopy then resets frameLen.
type input struct {
	prefix         [4]byte   // the length prefix
	prefixReceived int       // bytes received into prefix; 0 again once it is complete
	frameLen       int       // length of the frame being assembled; 0 until the prefix is complete
	receivedBytes  int       // bytes received into frame
	frame          *buffer   // nil until the first byte after the prefix arrives
	chargedBytes   int       // bytes charged for frame
	began          time.Time // when the first byte of the prefix arrived
	heldBuffer     *buffer   // input held until the connection is resumed
	heldBytes      int       // bytes in heldBuffer
	// shortener is nil unless the frame exceeds Options.MaxFrameBytes. It drops the records of the batches that do not fit
	// while they arrive, so that the producer can be answered instead of disconnected. frameLen and receivedBytes exclude
	// the dropped bytes.
	shortener *wire.ProduceShortener
}

const (
	prefixBytes = 4
	// badFrameBytes is how much of a refused frame is passed to logBadFrame, which guesses the client's protocol from it.
	badFrameBytes = 16
	// minDirectReadBytes is the minimum remainder of a frame that is read directly, bypassing gnet. For less, gnet's read is as
	// good, and may bring the next frame too.
	minDirectReadBytes = 16 << 10
	// readTurnBytes is how many bytes one connection may read directly before the loop serves others.
	readTurnBytes = 2 << 20
	// readPieceBytes is the size of one direct read. It bounds by how much a turn can exceed readTurnBytes.
	readPieceBytes = 256 << 10
)

var (
	errFrame = errors.New("invalid frame")
	errEOF   = errors.New("client closed the connection")
	errShed  = errors.New("memory for requests is exhausted")
)

// betweenFrames reports whether the connection is between two frames.
func (in *input) betweenFrames() bool { return in.frameLen == 0 && in.prefixReceived == 0 }

// consume processes data received on c. It begins every complete frame and keeps the remainder. An error means that the
// connection should be closed.
func (l *loop) consume(c *Conn, data []byte) error {
	in := &c.in
	// If an earlier read brought at most the length prefix of a frame, the frame has passed mayStartFrame, but
	// nothing has been charged for it. Any number of one user's connections can pass in that way, and their frames
	// together could exceed the user's share. The share is therefore checked again now that more of the frame arrives.
	admittedUncharged := !in.betweenFrames() && in.chargedBytes == 0
	if admittedUncharged && l.s.overShare(c, controlShare) {
		return l.shed(c, errShed)
	}
	// The first input tells a client from another node, to which the connection limits do not apply.
	if c.party == unknownParty && len(data) > 0 {
		if err := l.identify(c, data); err != nil {
			return err
		}
	}
	var turn beginTurn // limits the time for which this call keeps the loop from other connections
	for len(data) > 0 {
		if in.betweenFrames() {
			// A new frame starts. A login may have changed the user since the previous frame.
			l.bindAccount(c)
			if !l.mayStartFrame(c, data, &turn) {
				return l.hold(c, data) // consumeHeld continues with data when c is resumed
			}
			in.began = l.now
		}
		if in.frameLen == 0 { // the length prefix is incomplete
			n := copy(in.prefix[in.prefixReceived:], data)
			in.prefixReceived += n
			data = data[n:]
			if in.prefixReceived < prefixBytes {
				return nil // data is used up; the next read continues the prefix
			}
			if err := l.parseFrameLength(c, data); err != nil {
				return err
			}
		}
		rest, err := l.appendToFrame(c, data)
		if err != nil {
			return err
		}
		data = rest
	}
	// If much of a frame is missing, read it now. For a TLS connection, loop.decrypt does that.
	if in.wantsDirectRead() && c.tls == nil {
		return l.readDirect(c)
	}
	return nil
}

// mayStartFrame reports whether the frame at the start of next may be read now. The first request of another node never
// waits. Any other frame waits for its budgets and for its turn.
func (l *loop) mayStartFrame(c *Conn, next []byte, turn *beginTurn) bool {
	if c.awaitsHello() {
		return true
	}
	if l.mustPause(c, next) {
		return false
	}
	turnOver := turn.countFrame(next)
	return !turnOver
}

// beginTurnTime is how long one connection may begin requests before the loop serves others. One read can have hundreds of fetches,
// each of which reads its partitions on the loop.
const beginTurnTime = 250 * time.Microsecond

// beginTurn measures how long one call of consume has been beginning requests. It reads the clock only from the second
// request on, because most calls begin only one.
type beginTurn struct {
	requests int       // counted so far
	began    time.Time // when the second request was counted
}

// countFrame counts the frame at the start of next, and must be called once for each frame. It reports whether the turn is
// over, in which case that frame must wait until the loop has served its other connections.
//
// countFrame counts and delays only the requests that isSmallControl accepts: those of up to 64 KiB, other than Produce.
// Produce requests are exempt because they take little time for their size.
func (t *beginTurn) countFrame(next []byte) (turnOver bool) {
	if !isSmallControl(next) {
		return false
	}
	t.requests++
	if t.requests == 2 {
		t.began = time.Now()
	}
	return t.requests > 2 && time.Since(t.began) > beginTurnTime
}

// wantsDirectRead reports whether the rest of the current frame is large enough to be read directly. It is false while only
// the length has arrived, so that a length alone does not make the server allocate a buffer.
func (in *input) wantsDirectRead() bool {
	return in.receivedBytes > 0 && in.frameLen-in.receivedBytes >= minDirectReadBytes
}

// handleInputError decides what to do about err, the result of consuming input. It returns an error if c must be closed at once.
//
// err may concern only the next frame, while earlier requests are still in flight. Closing c at once would lose their
// responses, and a producer would resend records that are already in the log. In that case the result is nil, and c is
// closed after the responses have been sent. In all other cases the result is err, which may be nil.
func (l *loop) handleInputError(c *Conn, err error) error {
	if c.head == nil { // no earlier request is in flight
		return err
	}
	if onlyNextFrame := errors.Is(err, errFrame) || errors.Is(err, errShed); !onlyNextFrame {
		return err
	}
	c.in.discard(c)
	// Queue a failed request in the place of the frame. flush ends the connection when it reaches this request.
	r := newRequest(c, l.now)
	r.state.Store(stateAnswered)
	r.ready = true
	r.failed, r.reason = true, err.Error()
	c.push(r)
	c.unsentResponses++
	c.refused = true
	return l.pause(c)
}

// parseFrameLength validates the complete length prefix, before any memory is allocated for the frame, and stores the
// length in c.in.frameLen. data follows the prefix, and is used only to log a bad frame.
func (l *loop) parseFrameLength(c *Conn, data []byte) error {
	in := &c.in
	n := int(int32(binary.BigEndian.Uint32(in.prefix[:])))
	// configName is the setting behind limit, for the log.
	limit, configName := max(l.s.o.MaxFrameBytes, l.s.o.MaxProduceBytes), "socket.request.max.bytes"
	if c.mustLogIn() && l.s.o.MaxLoginBytes < limit { // the client has yet to authenticate
		limit, configName = l.s.o.MaxLoginBytes, "sasl.server.max.receive.size, before authentication"
	}
	switch {
	case n < 0, n == 0 && !c.unframed: // only a raw SASL token, which has no request header, may be empty (GSSAPI)
		l.n.malformed.Add(1)
	case n > limit:
		l.n.tooLarge.Add(1)
	default:
		in.frameLen, in.receivedBytes = n, 0
		in.prefixReceived = 0
		in.shortener = nil
		if n > l.s.o.MaxFrameBytes { // checkControlSize later refuses the frame unless it is a Produce
			in.shortener = &wire.ProduceShortener{Limit: l.s.o.MaxFrameBytes}
		}
		return nil
	}
	// The length is invalid or too large.
	first := append(in.prefix[:], data[:min(len(data), badFrameBytes-prefixBytes)]...)
	l.s.logBadFrame(c, first, fmt.Sprintf("frame length %d is not between 1 and %d (%s)", n, limit, configName))
	return errFrame
}

// checkControlSize applies the lower size limit for control requests, which are all requests other than Produce. They are
// decoded into structs several times their size. frame is the part received so far, and must include the 2-byte API key.
func (l *loop) checkControlSize(c *Conn, frame []byte) error {
	if c.in.frameLen <= l.s.o.MaxControlBytes || isProduce(frame) {
		return nil
	}
	key := int16(binary.BigEndian.Uint16(frame))
	l.n.tooLarge.Add(1)
	reason := fmt.Sprintf("request with API key %d has %d bytes; the limit is %d", key, c.in.frameLen, l.s.o.MaxControlBytes)
	l.s.logBadFrame(c, frame[:min(len(frame), badFrameBytes)], reason)
	return errFrame
}

// isProduce reports whether frame starts with the API key of Produce.
func isProduce(frame []byte) bool { return int16(binary.BigEndian.Uint16(frame)) == wire.KeyProduce }

// appendToFrame appends data to the current frame and begins the request if it is complete. rest is the data after the
// frame.
func (l *loop) appendToFrame(c *Conn, data []byte) (rest []byte, err error) {
	in := &c.in
	if in.receivedBytes == 0 && len(data) >= in.frameLen { // data has the whole frame
		return data[in.frameLen:], l.beginCopy(c, data[:in.frameLen])
	}
	n := min(in.frameLen-in.receivedBytes, len(data))
	if n == 0 { // the input ended with the length prefix
		return data, nil
	}
	if err := l.growFrame(c, in.receivedBytes+n); err != nil {
		return nil, err
	}
	copy(in.frame.b[in.receivedBytes:], data[:n])
	return data[n:], l.frameFilled(c, n)
}

// frameFilled is called when n more bytes have been written to the frame. It begins the request if it is complete.
func (l *loop) frameFilled(c *Conn, n int) error {
	in := &c.in
	before := in.receivedBytes
	in.receivedBytes += n
	if apiKeyArrived := before < 2 && in.receivedBytes >= 2; apiKeyArrived {
		if err := l.checkControlSize(c, in.frame.b[:in.receivedBytes]); err != nil {
			return err
		}
	}
	if in.shortener != nil {
		// Drop the records that do not fit from the bytes received so far. The frame becomes shorter by the same amount.
		kept, err := in.shortener.Shorten(in.frame.b[:in.receivedBytes])
		if err != nil {
			l.n.tooLarge.Add(1)
			l.s.logBadFrame(c, in.frame.b[:min(in.receivedBytes, badFrameBytes)], "Produce request beyond socket.request.max.bytes: "+err.Error())
			return errFrame
		}
		in.frameLen -= in.receivedBytes - len(kept)
		in.receivedBytes = len(kept)
	}
	if in.receivedBytes < in.frameLen {
		return nil
	}
	// The frame is complete. Move its buffer to a request, and raise the charge to the minimum for a request.
	r := newRequest(c, l.now)
	r.Shortened, in.shortener = in.shortener, nil
	r.frame = in.frame
	r.inputCharge = max(in.chargedBytes, minRequestBytes)
	l.s.charge(c, r.inputCharge-in.chargedBytes)
	frame := in.frame.b[:in.frameLen]
	in.frame, in.chargedBytes = nil, 0 // r has taken over the buffer and its charge
	in.frameLen, in.receivedBytes = 0, 0
	return c.begin(r, frame)
}

// beginCopy begins a frame that is complete in gnet's buffer. It copies the frame, because the loop reuses that buffer
// for the next read.
func (l *loop) beginCopy(c *Conn, frame []byte) error {
	in := &c.in
	if hasAPIKey := len(frame) >= 2; hasAPIKey {
		if err := l.checkControlSize(c, frame); err != nil {
			return err
		}
	}
	in.frameLen = 0
	r := newRequest(c, l.now)
	// A small frame fits into the Request itself.
	into := r.inline[:]
	if len(frame) > len(into) {
		r.frame = getBuffer(len(frame))
		into = r.frame.b
	}
	r.inputCharge = max(len(frame), minRequestBytes)
	l.s.charge(c, r.inputCharge)
	return c.begin(r, into[:copy(into, frame)])
}

// growFrame grows the frame's buffer to at least size bytes, and charges for it. It allocates ahead in proportion to size
// (frameCapacity), but never beyond the frame's length. It returns errShed if the memory is not available.
func (l *loop) growFrame(c *Conn, size int) error {
	in := &c.in
	if in.frame != nil && len(in.frame.b) >= size {
		return nil
	}
	newBytes := max(size, frameCapacity(in.frameLen, size))
	if in.shortener != nil {
		// A shortened frame does not reach its claimed length. Allocate no more than its bound and room for one read.
		newBytes = max(size, min(newBytes, in.shortener.MaxBytes()+minDirectReadBytes))
	}
	// Charge first, so that the checks below include the new buffer.
	addedBytes := newBytes - in.chargedBytes
	l.s.charge(c, addedBytes)
	limit := frameShare
	if in.frameLen <= smallControlBytes {
		limit = controlShare
	}
	// A frame in progress may exceed the server's input budget, because there is a reserve of the same size beyond it. The
	// result of free includes that reserve. The user's share still applies.
	//
	// The old buffer exists beside the new one until it has been copied, so there must be room for the old one as well.
	oldBufferBytes := int64(in.chargedBytes)
	lacksMemory := l.s.inputUsage().free() < oldBufferBytes || l.s.overShare(c, limit)
	// The first buffer of a frame is always granted if it is small.
	smallFirstBuffer := in.chargedBytes == 0 && newBytes <= initialBufferBytes
	if lacksMemory && !smallFirstBuffer {
		// Undo the charge, and close the connection to protect other users.
		l.s.charge(c, -addedBytes)
		return l.shed(c, errShed)
	}
	bigger := getBuffer(newBytes)
	if in.frame != nil {
		copy(bigger.b, in.frame.b[:in.receivedBytes])
		in.frame.Release()
	}
	in.frame = bigger
	in.chargedBytes = newBytes
	return nil
}

// readDirect reads the rest of a large frame from the socket into its buffer, until the socket is empty, the frame is
// complete or readTurnBytes bytes have been read. epoll is level-triggered, so it reports any remaining input.
func (l *loop) readDirect(c *Conn) error {
	in := &c.in
	// frameFilled resets in.frameLen to 0 when the frame is complete.
	for total := 0; in.frameLen > 0 && in.receivedBytes < in.frameLen && total < readTurnBytes; {
		into, err := l.frameSpace(c)
		if err != nil {
			return err
		}
		n, err := l.readSocket(c, into)
		if n == 0 {
			return err // nil if the socket is merely empty
		}
		total += n
		if err := l.frameFilled(c, n); err != nil {
			return err
		}
		if n < len(into) {
			return nil // a short read means that the socket is empty
		}
	}
	return nil
}

// readSocket reads from the socket of c. It returns 0 and no error if the socket is empty.
func (l *loop) readSocket(c *Conn, into []byte) (int, error) {
	for {
		n, err := unix.Read(c.fd, into)
		switch {
		case err == unix.EINTR:
			continue
		case err == unix.EAGAIN:
			return 0, nil
		case err != nil:
			return 0, fmt.Errorf("read: %w", err)
		case n == 0:
			return 0, errEOF
		}
		l.n.bytesIn.Add(int64(n))
		c.activity.window(l.now).bytesIn += int64(n)
		return n, nil
	}
}

// frameSpace returns the memory for the next piece of the current frame.
func (l *loop) frameSpace(c *Conn) ([]byte, error) {
	in := &c.in
	minFree := 1 // the buffer grows if it has fewer free bytes
	if in.shortener != nil {
		// The shortener frees the space of the bytes that it drops, so the buffer may never fill up and grow. If only a few
		// bytes of it were free, every read would stay that small.
		minFree = minDirectReadBytes
	}
	if err := l.growFrame(c, in.receivedBytes+minFree); err != nil {
		return nil, err
	}
	return in.frame.b[in.receivedBytes:min(len(in.frame.b), in.frameLen, in.receivedBytes+readPieceBytes)], nil
}

// maxUnchargedHeldBytes is the size up to which held input is not charged. So little is not worth counting: an idle connection
// takes more memory than that.
const maxUnchargedHeldBytes = 1 << 10

// hold pauses c, and appends data, which is at most one gnet read, to the input that waits until c is resumed.
//
// gnet reads the data before any budget can be checked, so pausing does not bound the held input of a user with many
// connections. hold therefore returns errShed if c holds more than maxUnchargedHeldBytes bytes and its user is over its share.
func (l *loop) hold(c *Conn, data []byte) error {
	in := &c.in
	all := getBuffer(in.heldBytes + len(data)) // for the input that is already held, followed by data
	old, n := c.takeHeld()                     // also removes its charge
	if old != nil {
		copy(all.b, old.b[:n])
		old.Release()
	}
	in.heldBuffer = all
	in.heldBytes = n + copy(all.b[n:], data)
	c.chargeHeld(+1) // adds the charge for all of the held input
	if in.heldBytes > maxUnchargedHeldBytes && l.s.overShare(c, frameShare) {
		return l.shed(c, errShed)
	}
	return l.pause(c)
}

// held returns the input that waits until the connection is resumed.
func (in *input) held() []byte {
	if in.heldBuffer == nil {
		return nil
	}
	return in.heldBuffer.b[:in.heldBytes]
}

// chargeHeld adds the held input to the budgets of the user and the process if sign is 1, and subtracts it if sign is -1.
func (c *Conn) chargeHeld(sign int) {
	if c.in.heldBytes > maxUnchargedHeldBytes {
		a := c.account.Load()
		c.loop.s.chargeUser(a, &a.heldInputBytes, sign*len(c.in.heldBuffer.b))
	}
}

// takeHeld removes the held input from the connection and the budgets. The caller frees rest, which may be nil.
func (c *Conn) takeHeld() (rest *buffer, n int) {
	c.chargeHeld(-1) // subtracts the charge
	rest, n = c.in.heldBuffer, c.in.heldBytes
	c.in.heldBuffer, c.in.heldBytes = nil, 0
	return rest, n
}

// consumeHeld consumes the data saved by hold.
func (l *loop) consumeHeld(c *Conn) error {
	rest, n := c.takeHeld()
	if rest == nil {
		return nil
	}
	err := l.consume(c, rest.b[:n])
	rest.Release()
	return err
}

// discard frees the partial frame and the held input.
func (in *input) discard(c *Conn) {
	c.loop.s.charge(c, -in.chargedBytes)
	c.chargeHeld(-1) // subtracts the charge
	in.frame.Release()
	in.heldBuffer.Release()
	*in = input{}
}
