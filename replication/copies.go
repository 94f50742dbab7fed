package replication

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net"
	"time"

	"millrace/net/peer"
	"millrace/replication/election"
	"millrace/replication/isr"
	"millrace/segment"
	"millrace/segment/batch"
)

// This file has both ends of a small protocol with which a broker reads another broker's copy of a partition, outside of
// the replication stream. The repair of a corrupt log uses it to fetch or verify batches, from a replica in any role. A
// follower uses it to ask its leader for the producer state and the leader epochs.
//
// The connection has the purpose peer.Repair, and carries one copyRequest at a time. Each is answered with a copyReply, a
// 4-byte size, and a body of that size: the content that was asked for, or the text of an error. The fields of the structs
// are sent big-endian, in the order of their declaration.

const (
	// copyChunkBytes is roughly how much of a log one request reads.
	copyChunkBytes = 1 << 20
	// copyTimeout bounds one request. The serving broker's deadline is twice as long, because it also covers the wait for
	// the request.
	copyTimeout = 10 * time.Second
)

// copyRequest asks a replica to read and verify its batches from Offset to End, as far as it has them.
type copyRequest struct {
	Topic       election.UUID
	Partition   int32
	Offset, End int64
	Want        copyContent
}

// copyContent is what a reply carries.
type copyContent uint8

const (
	wantNothing   copyContent = iota // the batches are only verified
	wantBatches                      // the verified batches
	wantProducers                    // the producer state below Offset (segment.Log.ProducersBelow); only a leader answers
	wantEpochs                       // the leader epochs (segment.Log.Epochs), back to Offset; only a leader answers
)

// copyReply is the fixed-size start of the answer to a copyRequest.
type copyReply struct {
	Failed bool // the body is the text of an error
	// Next is the Offset of the next request. If it is not above this request's Offset, the replica has no more batches.
	Next int64
}

// serveCopies answers requests until the connection ends or the node is closed. Errors of the connection are left for the
// requesting broker to report.
func (n *Node) serveCopies(c *peer.Conn) {
	defer c.Close()
	stop := context.AfterFunc(n.repairs.ctx, func() { c.Close() }) // interrupts a read or write when the node is closed
	defer stop()
	for {
		var req copyRequest
		if err := c.SetDeadline(time.Now().Add(2 * copyTimeout)); err != nil {
			return
		}
		if err := binary.Read(c, binary.BigEndian, &req); err != nil {
			return
		}
		body, next, err := n.readCopy(req)
		if err != nil {
			body = []byte(err.Error())
		} else if req.Want == wantNothing {
			body = nil
		}
		head, _ := binary.Append(nil, binary.BigEndian, copyReply{Failed: err != nil, Next: next}) // a fixed size cannot fail
		reply := net.Buffers{binary.BigEndian.AppendUint32(head, uint32(len(body))), body}
		if _, err := reply.WriteTo(c); err != nil {
			return
		}
	}
}

// readCopy returns the body of the reply to req, and the value of copyReply.Next.
func (n *Node) readCopy(req copyRequest) (body []byte, next int64, err error) {
	p := n.lookup(election.PartitionID{Topic: req.Topic, Index: req.Partition})
	if p == nil {
		return nil, 0, errors.New("the broker has no such replica")
	}
	log := p.Log()
	// Only a leader may supply the producer state and the epochs. The role is checked after they have been read. If the
	// check fails, serveCopies sends the error and drops the body.
	switch req.Want {
	case wantProducers:
		producers := log.ProducersBelow(req.Offset)
		return producers, req.Offset, p.checkLeaderRole()
	case wantEpochs:
		epochs := log.Epochs()
		if req.Offset < log.LogStartOffset() { // the epochs may no longer reach back to req.Offset
			return nil, 0, segment.ErrOffsetOutOfRange
		}
		return epochs, req.Offset, p.checkLeaderRole()
	}
	// For wantBatches and wantNothing, read one chunk of the range, as far as this log has it. log.Batches verifies the
	// CRCs and leaves the batches at the start of buf, so the callback only has to measure them.
	offset, end := max(req.Offset, log.LogStartOffset()), min(req.End, log.LogEndOffset())
	if offset >= end {
		return nil, end, nil
	}
	buf := new(segment.BatchBuffer)
	size := 0
	next = end
	o := segment.BatchOptions{Offset: offset, UpTo: end, MaxBytes: copyChunkBytes, Mode: segment.ForConsumer, Buffer: buf}
	err = log.Batches(o, func(b batch.Batch) error {
		size += len(b)
		next = b.NextOffset()
		return nil
	})
	return buf.Bytes[:size], next, err
}

// checkLeaderRole returns nil if the replica leads. That includes a suspended leader, which cannot prove that it still
// leads: it refuses clients, but goes on serving its followers.
func (p *Partition) checkLeaderRole() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.replica.Role() != isr.Leader {
		return isr.ErrNotLeader
	}
	return nil
}

// askLeader fetches the producer state or the leader epochs from the leader. A follower cannot derive them from batches
// that were deleted or compacted before it could copy them.
func (p *Partition) askLeader(ctx context.Context, leader int32, offset int64, want copyContent) ([]byte, error) {
	c, err := p.node.opts.Dial(ctx, leader, peer.Repair)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	stop := context.AfterFunc(ctx, func() { c.Close() }) // interrupts the request when ctx ends
	defer stop()
	state, _, err := requestCopy(c, copyRequest{
		Topic: p.ID().Topic, Partition: p.ID().Index, Offset: offset, End: offset, Want: want,
	})
	return state, err
}

// readReplica asks another broker to read and verify its batches from offset to end, skipping those that it has
// deleted. If onChunk is not nil, the broker also sends the batches, and onChunk receives them in chunks.
// readReplica returns the offset that it has reached, which is below end if the other broker's log is shorter.
func (p *Partition) readReplica(ctx context.Context, broker int32, offset, end int64, onChunk func([]byte) error) (int64, error) {
	c, err := p.node.opts.Dial(ctx, broker, peer.Repair)
	if err != nil {
		return offset, err
	}
	defer c.Close()
	stop := context.AfterFunc(ctx, func() { c.Close() }) // interrupts the request when ctx ends
	defer stop()
	want := wantNothing
	if onChunk != nil {
		want = wantBatches
	}
	for offset < end {
		batches, next, err := requestCopy(c, copyRequest{
			Topic: p.ID().Topic, Partition: p.ID().Index, Offset: offset, End: end, Want: want,
		})
		if err != nil {
			return offset, err
		}
		if onChunk != nil {
			if err := onChunk(batches); err != nil {
				return offset, err
			}
		}
		if next <= offset {
			break // the other log ends here
		}
		offset = next
	}
	return offset, nil
}

// requestCopy sends req, and returns the body of the reply and copyReply.Next. A failure that the other broker reports is an
// error.
func requestCopy(c *peer.Conn, req copyRequest) (body []byte, next int64, err error) {
	_ = c.SetDeadline(time.Now().Add(copyTimeout)) // fails only if c is closed, and then so does the write
	if err := binary.Write(c, binary.BigEndian, req); err != nil {
		return nil, 0, err
	}
	var reply copyReply
	if err := binary.Read(c, binary.BigEndian, &reply); err != nil {
		return nil, 0, err
	}
	const noSizeLimit = math.MaxInt32
	body, err = peer.ReadFrame(c, nil, noSizeLimit)
	if err == nil && reply.Failed {
		err = fmt.Errorf("read at offset %d: %.500s", req.Offset, body)
	}
	return body, reply.Next, err
}
