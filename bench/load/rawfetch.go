package load

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/segment/batch"
)

const (
	// rawFetchVersion is the newest Fetch version without tagged fields.
	rawFetchVersion = 11
	// Size limits of a Fetch request, equal to the defaults of franz-go and the Java client.
	fetchBytes          = 50 << 20
	fetchPartitionBytes = 1 << 20
)

// rawReader fetches its share of the partitions on its own socket, one request at a time. It parses only batch headers,
// because decoding records costs a client more than serving them costs a broker.
type rawReader struct {
	req  *kmsg.FetchRequest
	conn net.Conn
	body []byte
}

// consumeRaw is consume without a client library.
func (o *Options) consumeRaw(ctx context.Context, emit func(Result) error) error {
	ctx, cancel := context.WithTimeout(ctx, o.MaxTime)
	defer cancel()
	ph, err := o.begin()
	if err != nil {
		return err
	}
	reading, stop := context.WithCancel(ctx)
	defer stop()
	var done sync.WaitGroup
	for _, req := range o.fetchRequests() {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", o.Seeds[0])
		if err != nil {
			return fmt.Errorf("connect to %s: %w", o.Seeds[0], err)
		}
		defer conn.Close()
		defer context.AfterFunc(reading, func() { conn.Close() })()
		r := rawReader{req: req, conn: conn}
		done.Go(func() {
			ended := r.run(func(records int64) {
				if ph.Done.Add(records) >= o.Records {
					stop()
				}
			})
			if reading.Err() == nil {
				ph.Fail(ended)
				stop() // the total can no longer be reached
			}
		})
	}
	done.Wait()
	if n := ph.Done.Load(); n < o.Records {
		ph.Fail(fmt.Errorf("received only %d of %d records in %v", n, o.Records, o.MaxTime))
	}
	return o.end(emit, ph, "consume", nil, nil)
}

// fetchRequests divides the partitions among the consumers, starting at offset 0.
func (o *Options) fetchRequests() []*kmsg.FetchRequest {
	out := make([]*kmsg.FetchRequest, min(o.Consumers, o.Topics*o.Partitions))
	for i := range out {
		r := kmsg.NewPtrFetchRequest()
		r.SetVersion(rawFetchVersion)
		r.ReplicaID, r.MaxWaitMillis, r.MinBytes, r.MaxBytes = -1, int32(o.FetchWait.Milliseconds()), 1, fetchBytes
		r.SessionEpoch = -1
		out[i] = r
	}
	i := 0
	for _, name := range o.topicNames() {
		for p := range int32(o.Partitions) {
			r := out[i%len(out)]
			i++
			if n := len(r.Topics); n == 0 || r.Topics[n-1].Topic != name {
				r.Topics = append(r.Topics, kmsg.FetchRequestTopic{Topic: name})
			}
			part := kmsg.NewFetchRequestTopicPartition()
			part.Partition, part.PartitionMaxBytes = p, fetchPartitionBytes
			t := &r.Topics[len(r.Topics)-1]
			t.Partitions = append(t.Partitions, part)
		}
	}
	return out
}

// run fetches until the connection fails or is closed, and returns the reason. It calls got with the number of records
// in each response.
func (r *rawReader) run(got func(records int64)) (ended error) {
	in := bufio.NewReaderSize(r.conn, 64<<10)
	var out []byte
	for id := uint32(0); ; id++ {
		be := binary.BigEndian
		out = be.AppendUint32(out[:0], 0) // length
		out = be.AppendUint16(out, uint16(r.req.Key()))
		out = be.AppendUint16(out, rawFetchVersion)
		out = be.AppendUint32(out, id)
		out = be.AppendUint16(out, 4)
		out = append(out, "load"...)
		out = r.req.AppendTo(out)
		be.PutUint32(out, uint32(len(out)-4))
		if _, err := r.conn.Write(out); err != nil {
			return fmt.Errorf("send: %w", err)
		}
		resp, err := r.answer(in)
		if err != nil {
			return err
		}
		n, err := r.advance(resp)
		if err != nil {
			return err
		}
		got(n)
	}
}

// answer reads one response. Its batches are valid until the next call.
func (r *rawReader) answer(in *bufio.Reader) (*kmsg.FetchResponse, error) {
	var head [8]byte // length and correlation id
	if _, err := io.ReadFull(in, head[:]); err != nil {
		return nil, fmt.Errorf("read response: %w", err)
	}
	n := int(binary.BigEndian.Uint32(head[:])) - 4
	if n < 0 || n > 2*fetchBytes {
		return nil, fmt.Errorf("invalid response size %d", n)
	}
	if cap(r.body) < n {
		r.body = make([]byte, n+n/4)
	}
	if _, err := io.ReadFull(in, r.body[:n]); err != nil {
		return nil, fmt.Errorf("read response: %w", err)
	}
	resp := kmsg.NewPtrFetchResponse()
	resp.SetVersion(rawFetchVersion)
	if err := resp.UnsafeReadFrom(r.body[:n]); err != nil {
		return nil, fmt.Errorf("parse response: %w", err)
	}
	return resp, kerr.ErrorForCode(resp.ErrorCode)
}

// advance moves the offsets of the next request past the records in resp, and returns their number.
func (r *rawReader) advance(resp *kmsg.FetchResponse) (records int64, err error) {
	for _, rt := range resp.Topics {
		for _, rp := range rt.Partitions {
			if err := kerr.ErrorForCode(rp.ErrorCode); err != nil {
				return 0, fmt.Errorf("%s-%d: %w", rt.Topic, rp.Partition, err)
			}
			part := r.partition(rt.Topic, rp.Partition)
			if part == nil {
				return 0, fmt.Errorf("response contains unrequested partition %s-%d", rt.Topic, rp.Partition)
			}
			n, next := countRecords(rp.RecordBatches, part.FetchOffset)
			part.FetchOffset = next
			records += n
		}
	}
	return records, nil
}

func (r *rawReader) partition(topic string, p int32) *kmsg.FetchRequestTopicPartition {
	for i := range r.req.Topics {
		t := &r.req.Topics[i]
		for j := range t.Partitions {
			if t.Topic == topic && t.Partitions[j].Partition == p {
				return &t.Partitions[j]
			}
		}
	}
	return nil
}

// countRecords returns the number of records at or after offset, and the offset that follows them. It ignores a
// truncated last batch.
func countRecords(b batch.Batch, offset int64) (records, next int64) {
	for next = offset; len(b) >= batch.HeaderSize && b.Size() >= batch.HeaderSize && b.Size() <= len(b); b = b[b.Size():] {
		if end := b.BaseOffset() + int64(b.LastOffsetDelta()) + 1; end > next {
			records += end - max(b.BaseOffset(), next)
			next = end
		}
	}
	return records, next
}
