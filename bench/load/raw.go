package load

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench/load/histogram"
	"millrace/bench/load/measure"
	"millrace/bench/load/payload"
	"millrace/segment/batch"
)

// rawVersion is the newest Produce version without tagged fields that all measured brokers support. Its response is as
// small as in later versions.
const rawVersion = 7

// rawLoad is a produce phase on plain sockets. With thousands of partitions a client library becomes the bottleneck, so
// rawLoad sends pre-encoded batches, at the same cost for any number of topics.
//
// Every request carries requestBytes of values. With one topic that is a single batch. Otherwise it is one batch of at
// least batchRecords records for each of several topics, and the next request goes to the following topics.
type rawLoad struct {
	o       *Options
	topics  []string
	batches [][]byte // variants, so that not every batch has the same values
	records int64    // in a batch
	spread  int      // topics in a request
	size    int64    // records in a request
	ph      *measure.Stretch
	publish *histogram.Histogram
	plan    *rawPlan
}

// rawVariants is how many different batches there are.
const rawVariants = 16

func (o *Options) newRawLoad() (*rawLoad, error) {
	values, err := payload.Values(o.Payload, o.Size)
	if err != nil {
		return nil, err
	}
	l := &rawLoad{o: o, topics: o.topicNames(), publish: new(histogram.Histogram)}
	total := o.RequestBytes / o.Size
	l.spread = min(o.Topics, max(total/o.BatchRecords, 1))
	// A record has up to 14 bytes of overhead, and a batch has its header.
	n := max(min(total/l.spread, (o.BatchBytes-batch.HeaderSize)/(o.Size+14)), 1)
	l.records, l.size = int64(n), int64(n*l.spread)
	l.plan = newRawPlan((o.Records+l.size-1)/l.size, l.spread, o.Topics)
	now := time.Now()
	for v := range rawVariants {
		l.batches = append(l.batches, encodeBatch(values, v*n, n, now))
	}
	return l, nil
}

// produceRaw is produce without a client library.
func (o *Options) produceRaw(ctx context.Context, emit func(Result) error) error {
	l, err := o.newRawLoad()
	if err != nil {
		return err
	}
	conns := make([]net.Conn, o.Producers)
	for i := range conns {
		if conns[i], err = new(net.Dialer).DialContext(ctx, "tcp", o.Seeds[0]); err != nil {
			return fmt.Errorf("connect to %s: %w", o.Seeds[0], err)
		}
		defer conns[i].Close()
	}
	sending, ctx, cancel := o.phaseTime(ctx)
	defer cancel()
	if l.ph, err = o.begin(); err != nil {
		return err
	}
	defer context.AfterFunc(sending, l.plan.stop)()
	var done sync.WaitGroup
	for _, c := range conns {
		end := context.AfterFunc(ctx, func() { c.Close() })
		defer end()
		done.Go(func() {
			if err := l.drive(sending, c); err != nil {
				l.ph.Fail(err)
			}
		})
	}
	done.Wait()
	l.ph.Retries = l.plan.refused
	return o.end(emit, l.ph, "produce", l.publish, nil)
}

// drive sends requests on one connection and returns when all have a response.
func (l *rawLoad) drive(sending context.Context, c net.Conn) error {
	sent := make(chan rawRequest, l.o.Inflight-1) // the reader holds one more
	answers := make(chan error, 1)
	go func() {
		err := l.readAnswers(c, sent)
		if err != nil {
			_ = c.Close()    // also stops the sender
			l.plan.stop()    // the requests in flight are lost
			for range sent { // unblock the sender
			}
		}
		answers <- err
	}()
	err := l.sendAll(sending, c, sent)
	close(sent)
	if answer := <-answers; answer != nil {
		return answer // the root cause if sending also failed
	}
	return err
}

func (l *rawLoad) sendAll(sending context.Context, c net.Conn, sent chan<- rawRequest) error {
	var head []byte
	for id := uint32(0); ; id++ {
		r, ok := l.plan.take(sending)
		if !ok {
			return nil
		}
		sent <- r
		var frame net.Buffers
		frame, head = l.encode(head, id, r)
		if _, err := frame.WriteTo(c); err != nil {
			l.plan.stop()
			return fmt.Errorf("send: %w", err)
		}
	}
}

// encode builds a request frame. It reuses the memory of head for everything but the batches, which are shared. The
// caller may reuse the returned buffer once the frame is sent.
func (l *rawLoad) encode(head []byte, id uint32, r rawRequest) (frame net.Buffers, reuse []byte) {
	be := binary.BigEndian
	batch := l.batches[r.batch]
	// head must not move while frame points into it.
	need := 64 + l.spread*(32+len(l.topics[len(l.topics)-1]))
	if cap(head) < need {
		head = make([]byte, 0, need)
	}
	b := be.AppendUint32(head[:0], 0) // length
	b = be.AppendUint16(b, 0)         // Produce
	b = be.AppendUint16(b, rawVersion)
	b = be.AppendUint32(b, id) // correlation id
	b = be.AppendUint16(b, 4)
	b = append(b, "load"...)
	b = be.AppendUint16(b, 0xffff) // no transactional id
	b = be.AppendUint16(b, uint16(l.requiredAcks()))
	b = be.AppendUint32(b, uint32(time.Minute.Milliseconds()))
	b = be.AppendUint32(b, uint32(len(r.topics)))
	from := 0
	for _, t := range r.topics {
		name := l.topics[t]
		b = be.AppendUint16(b, uint16(len(name)))
		b = append(b, name...)
		b = be.AppendUint32(b, 1) // partitions
		b = be.AppendUint32(b, 0) // the partition
		b = be.AppendUint32(b, uint32(len(batch)))
		frame = append(frame, b[from:], batch)
		from = len(b)
	}
	be.PutUint32(b, uint32(len(b)+len(r.topics)*len(batch)-4))
	return frame, b
}

func (l *rawLoad) requiredAcks() int16 {
	if l.o.Acks == "1" {
		return 1
	}
	return -1
}

// readAnswers reads the responses of one connection in request order, until sent is closed and drained.
func (l *rawLoad) readAnswers(c net.Conn, sent <-chan rawRequest) error {
	in := bufio.NewReaderSize(c, 64<<10)
	var body []byte
	for r := range sent {
		var length [4]byte
		if _, err := io.ReadFull(in, length[:]); err != nil {
			return fmt.Errorf("read response: %w", err)
		}
		n := int(binary.BigEndian.Uint32(length[:]))
		if n < 4 || n > l.o.RequestBytes+1<<20 {
			return fmt.Errorf("invalid response size %d", n)
		}
		if cap(body) < n {
			body = make([]byte, n)
		}
		body = body[:n]
		if _, err := io.ReadFull(in, body); err != nil {
			return fmt.Errorf("read response: %w", err)
		}
		refused, err := l.count(body[4:], r)
		if err != nil {
			return err
		}
		if len(refused) == 0 {
			l.publish.Add(time.Since(r.first))
		}
		l.plan.answered(r, refused)
	}
	return nil
}

// count counts the records that a response acknowledges, and returns the topics that failed with a retriable error.
func (l *rawLoad) count(body []byte, r rawRequest) (refused []int, err error) {
	resp := kmsg.NewPtrProduceResponse()
	resp.SetVersion(rawVersion)
	if err := resp.ReadFrom(body); err != nil {
		return nil, fmt.Errorf("parse response: %w", err)
	}
	codes := make(map[string]int16, len(resp.Topics))
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			codes[t.Topic] = p.ErrorCode
		}
	}
	for _, t := range r.topics {
		code, ok := codes[l.topics[t]]
		if !ok {
			return nil, fmt.Errorf("response is missing topic %s", l.topics[t])
		}
		switch err := kerr.ErrorForCode(code); {
		case err == nil:
			l.ph.Done.Add(l.records)
		case kerr.IsRetriable(err):
			refused = append(refused, t)
		default:
			l.ph.Fail(fmt.Errorf("%s-0: %w", l.topics[t], err))
		}
	}
	return refused, nil
}

// encodeBatch returns an uncompressed record batch of n values, starting at index first. n must be positive.
func encodeBatch(values [][]byte, first, n int, at time.Time) []byte {
	w := batch.NewBuilder()
	w.LeaderEpoch = 0
	for i := range n {
		w.Add(at.UnixMilli(), nil, values[(first+i)%len(values)])
	}
	b, _ := w.Build(nil) // fails only above 2 GiB, which no broker accepts
	return b
}
