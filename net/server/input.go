package server

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"millrace/net/wire"
)

// This file turns the bytes of a connection into requests. The entry point is consume. A frame takes one of two paths:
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

// input is the state of a connection's partial frame, and the input that it holds while it is paused. Only the
// connection's loop uses it.
type input struct {
	prefix  [4]byte   // the length prefix
	prefixN int       // bytes received into prefix; 0 again once it is complete
	need    int       // length of the frame being assembled; 0 until the prefix is complete
	fill    int       // bytes received into frame
	frame   *buffer   // nil until the first byte after the prefix arrives
	charged int       // bytes charged for frame
	began   time.Time // when the first byte of the prefix arrived
	rest    *buffer   // input held until the connection is resumed
	restN   int       // bytes in rest
	// shortener is nil unless the frame exceeds Options.MaxFrameBytes. It drops the records of the batches that do not fit
	// while they arrive, so that the producer can be answered instead of disconnected. need and fill exclude the dropped
	// bytes.
	shortener *wire.ProduceShortener
}

const (
	prefixBytes = 4
	// badFrameBytes is how much of a refused frame is passed to logBadFrame, which guesses the client's protocol from it.
	badFrameBytes = 16
	// directRead is the minimum remainder of a frame that is read directly, bypassing gnet. For less, gnet's read is as
	// good, and may bring the next frame too.
	directRead = 16 << 10
	// readTurn is how many bytes one connection may read directly before the loop serves others.
	readTurn = 2 << 20
	// readPiece is the size of one direct read. It bounds by how much a turn can exceed readTurn.
	readPiece = 256 << 10
)

var (
	errFrame = errors.New("invalid frame")
	errEOF   = errors.New("client closed the connection")
	errShed  = errors.New("memory for requests is exhausted")
)

// between reports whether the connection is between two frames.
func (in *input) between() bool { return in.need == 0 && in.prefixN == 0 }

// consume processes data received on c. It begins every complete frame and keeps the remainder. An error means that the
// connection should be closed.
func (l *loop) consume(c *Conn, data []byte) error {
	in := &c.in
	// If an earlier read brought at most the length prefix of a frame, the frame has been admitted, but nothing has been
	// charged for it. Any number of one user's connections can be admitted in that way, and their frames together could
	// exceed the user's share. The share is therefore checked again now that more of the frame arrives.
	admittedUncharged := !in.between() && in.charged == 0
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
		if in.between() {
			// A new frame starts. A login may have changed the user since the previous frame.
			l.bindAccount(c)
			// The first request of another node never waits. Any other frame waits for its budgets and for its turn.
			if !c.awaitsHello() {
				if l.overBudget(c, data) || turn.endsBefore(data) {
					return l.hold(c, data) // consumeHeld continues with data when c is resumed
				}
			}
			in.began = l.now
		}
		if in.need == 0 { // the length prefix is incomplete
			n := copy(in.prefix[in.prefixN:], data)
			in.prefixN += n
			data = data[n:]
			if in.prefixN < prefixBytes {
				return nil // data is used up; the next read continues the prefix
			}
			if err := l.frameLength(c, data); err != nil {
				return err
			}
		}
		rest, err := l.frameBytes(c, data)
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

// beginTime is how long one connection may begin requests before the loop serves others. One read can have hundreds of fetches,
// each of which reads its partitions on the loop.
const beginTime = 250 * time.Microsecond

// beginTurn measures how long one call of consume has been beginning requests. It reads the clock only from the second
// request on, because most calls begin only one.
type beginTurn struct {
	requests int
	began    time.Time
}

// endsBefore reports whether the turn is over, so that the frame at the start of next must wait for another pass. It must be
// called once for each frame, because it counts them. It counts and delays only the requests that isSmallControl accepts:
// those of up to 64 KiB, other than Produce. Produce requests are exempt because they take little time for their size.
func (t *beginTurn) endsBefore(next []byte) bool {
	if !isSmallControl(next) {
		return false
	}
	t.requests++
	if t.requests == 2 {
		t.began = time.Now()
	}
	return t.requests > 2 && time.Since(t.began) > beginTime
}

// wantsDirectRead reports whether the rest of the current frame is large enough to be read directly. It is false while only
// the length has arrived, so that a length alone does not make the server allocate a buffer.
func (in *input) wantsDirectRead() bool { return in.fill > 0 && in.need-in.fill >= directRead }

// refuse decides what to do about err, the result of consuming input. It returns an error if c must be closed at once.
//
// err may concern only the next frame, while earlier requests are still in flight. Closing c at once would lose their
// responses, and a producer would resend records that are already in the log. In that case refuse returns nil, and c is
// closed after the responses have been sent. In all other cases refuse returns err, which may be nil.
func (l *loop) refuse(c *Conn, err error) error {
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
	c.unsent++
	c.refused = true
	return l.pause(c)
}

// frameLength validates the complete length prefix, before any memory is allocated for the frame, and sets c.in.need to
// the length. data follows the prefix, and is used only to log a bad frame.
func (l *loop) frameLength(c *Conn, data []byte) error {
	in := &c.in
	n := int(int32(binary.BigEndian.Uint32(in.prefix[:])))
	// configName is the setting behind limit, for the log.
	limit, configName := max(l.s.o.MaxFrameBytes, l.s.o.MaxProduceBytes), "socket.request.max.bytes"
	if c.restricted() && l.s.o.MaxLoginBytes < limit { // the client has yet to authenticate
		limit, configName = l.s.o.MaxLoginBytes, "sasl.server.max.receive.size, before authentication"
	}
	switch {
	case n < 0, n == 0 && !c.unframed: // only an unframed SASL message, which has no request header, may be empty (GSSAPI)
		l.n.malformed.Add(1)
	case n > limit:
		l.n.tooLarge.Add(1)
	default:
		in.need, in.fill = n, 0
		in.prefixN = 0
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
	if c.in.need <= l.s.o.MaxControlBytes || isProduce(frame) {
		return nil
	}
	key := int16(binary.BigEndian.Uint16(frame))
	l.n.tooLarge.Add(1)
	reason := fmt.Sprintf("request with API key %d has %d bytes; the limit is %d", key, c.in.need, l.s.o.MaxControlBytes)
	l.s.logBadFrame(c, frame[:min(len(frame), badFrameBytes)], reason)
	return errFrame
}

// isProduce reports whether frame starts with the API key of Produce.
func isProduce(frame []byte) bool { return int16(binary.BigEndian.Uint16(frame)) == wire.KeyProduce }

// frameBytes appends data to the current frame and begins the request if it is complete. rest is the data after the
// frame.
func (l *loop) frameBytes(c *Conn, data []byte) (rest []byte, err error) {
	in := &c.in
	if in.fill == 0 && len(data) >= in.need { // data has the whole frame
		return data[in.need:], l.beginCopy(c, data[:in.need])
	}
	n := min(in.need-in.fill, len(data))
	if n == 0 { // the input ended with the length prefix
		return data, nil
	}
	if err := l.growFrame(c, in.fill+n); err != nil {
		return nil, err
	}
	copy(in.frame.b[in.fill:], data[:n])
	return data[n:], l.frameFilled(c, n)
}

// frameFilled is called when n more bytes have been written to the frame. It begins the request if it is complete.
func (l *loop) frameFilled(c *Conn, n int) error {
	in := &c.in
	before := in.fill
	in.fill += n
	if apiKeyArrived := before < 2 && in.fill >= 2; apiKeyArrived {
		if err := l.checkControlSize(c, in.frame.b[:in.fill]); err != nil {
			return err
		}
	}
	if in.shortener != nil {
		// Drop the records that do not fit from the bytes received so far. The frame becomes shorter by the same amount.
		kept, err := in.shortener.Shorten(in.frame.b[:in.fill])
		if err != nil {
			l.n.tooLarge.Add(1)
			l.s.logBadFrame(c, in.frame.b[:min(in.fill, badFrameBytes)], "Produce request beyond socket.request.max.bytes: "+err.Error())
			return errFrame
		}
		in.need -= in.fill - len(kept)
		in.fill = len(kept)
	}
	if in.fill < in.need {
		return nil
	}
	// The frame is complete. Move its buffer to a request, and raise the charge to the minimum for a request.
	r := newRequest(c, l.now)
	r.Shortened, in.shortener = in.shortener, nil
	r.frame = in.frame
	r.charge = max(in.charged, minRequestBytes)
	l.s.charge(c, r.charge-in.charged)
	frame := in.frame.b[:in.need]
	in.frame, in.charged = nil, 0 // r has taken over the buffer and its charge
	in.need, in.fill = 0, 0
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
	in.need = 0
	r := newRequest(c, l.now)
	// A small frame fits into the Request itself.
	into := r.inline[:]
	if len(frame) > len(into) {
		r.frame = getBuffer(len(frame))
		into = r.frame.b
	}
	r.charge = max(len(frame), minRequestBytes)
	l.s.charge(c, r.charge)
	return c.begin(r, into[:copy(into, frame)])
}

// growFrame grows the frame's buffer to at least size bytes, and charges for it. It allocates ahead in proportion to size
// (frameCapacity), but never beyond the frame's length. It returns errShed if the memory is not available.
func (l *loop) growFrame(c *Conn, size int) error {
	in := &c.in
	if in.frame != nil && len(in.frame.b) >= size {
		return nil
	}
	want := max(size, frameCapacity(in.need, size))
	if in.shortener != nil {
		// A shortened frame does not reach its claimed length. Allocate no more than its bound and room for one read.
		want = max(size, min(want, in.shortener.MaxBytes()+directRead))
	}
	// Charge first, so that the checks below include the new buffer.
	more := want - in.charged
	l.s.charge(c, more)
	limit := frameShare
	if in.need <= smallControlBytes {
		limit = controlShare
	}
	// A frame in progress may exceed the server's input budget. It may use a reserve of the same size, which free includes,
	// up to its user's share. The old buffer, of in.charged bytes, exists beside the new one until it has been copied, so
	// it must fit as well.
	lacksMemory := l.s.inputUsage().free() < int64(in.charged) || l.s.overShare(c, limit)
	// The first buffer of a frame is always granted if it is small.
	smallFirstBuffer := in.charged == 0 && want <= firstBytes
	if lacksMemory && !smallFirstBuffer {
		// Undo the charge, and close the connection to protect other users.
		l.s.charge(c, -more)
		return l.shed(c, errShed)
	}
	bigger := getBuffer(want)
	if in.frame != nil {
		copy(bigger.b, in.frame.b[:in.fill])
		in.frame.Release()
	}
	in.frame = bigger
	in.charged = want
	return nil
}

// readDirect reads the rest of a large frame from the socket into its buffer, until the socket is empty, the frame is
// complete or readTurn bytes have been read. epoll is level-triggered, so it reports any remaining input.
func (l *loop) readDirect(c *Conn) error {
	in := &c.in
	// frameFilled resets in.need to 0 when the frame is complete.
	for total := 0; in.need > 0 && in.fill < in.need && total < readTurn; {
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
		minFree = directRead
	}
	if err := l.growFrame(c, in.fill+minFree); err != nil {
		return nil, err
	}
	return in.frame.b[in.fill:min(len(in.frame.b), in.need, in.fill+readPiece)], nil
}

// smallHeld is the size up to which held input is not charged. It is less than the memory of the connection itself.
const smallHeld = 1 << 10

// hold pauses c, and appends data, which is at most one gnet read, to the input that waits until c is resumed.
//
// gnet reads the data before any budget can be checked, so pausing does not bound the held input of a user with many
// connections. hold therefore returns errShed if c holds more than smallHeld bytes and its user is over its share.
func (l *loop) hold(c *Conn, data []byte) error {
	in := &c.in
	all := getBuffer(in.restN + len(data))
	old, n := c.takeHeld() // also removes its charge
	if old != nil {
		copy(all.b, old.b[:n])
		old.Release()
	}
	in.rest = all
	in.restN = n + copy(all.b[n:], data)
	c.chargeHeld(+1) // adds the charge for all of the held input
	if in.restN > smallHeld && l.s.overShare(c, frameShare) {
		return l.shed(c, errShed)
	}
	return l.pause(c)
}

// held returns the input that waits until the connection is resumed.
func (in *input) held() []byte {
	if in.rest == nil {
		return nil
	}
	return in.rest.b[:in.restN]
}

// chargeHeld adds the held input to the budgets of the user and the process if sign is 1, and subtracts it if sign is -1.
func (c *Conn) chargeHeld(sign int) {
	if c.in.restN > smallHeld {
		a := c.account.Load()
		c.loop.s.chargeUser(a, &a.held, sign*len(c.in.rest.b))
	}
}

// takeHeld removes the held input from the connection and the budgets. The caller frees rest, which may be nil.
func (c *Conn) takeHeld() (rest *buffer, n int) {
	c.chargeHeld(-1) // subtracts the charge
	rest, n = c.in.rest, c.in.restN
	c.in.rest, c.in.restN = nil, 0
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
	c.loop.s.charge(c, -in.charged)
	c.chargeHeld(-1) // subtracts the charge
	in.frame.Release()
	in.rest.Release()
	*in = input{}
}
