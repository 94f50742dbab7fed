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

// A connection with the purpose peer.Repair reads another broker's copy of a partition, whatever the role of that
// replica. It carries one copyRequest at a time. Each is answered with a copyReply, and then a size(4) and that many
// bytes: batches, or the text of an error. The fields are sent in the order of their declaration.

const (
	// copyChunkBytes is roughly how much of a log one request reads.
	copyChunkBytes = 1 << 20
	// copyTimeout bounds one request, and the pause between two.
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

type copyReply struct {
	Failed bool
	// Next is the offset at which to go on. It is not above the request's Offset if the log ends there.
	Next int64
}

// serveCopies answers requests until the connection ends.
func (n *Node) serveCopies(c *peer.Conn) {
	defer c.Close()
	defer context.AfterFunc(n.repairs.ctx, func() { c.Close() })()
	for {
		var q copyRequest
		if c.SetDeadline(time.Now().Add(2*copyTimeout)) != nil || binary.Read(c, binary.BigEndian, &q) != nil {
			return
		}
		body, next, err := n.readCopy(q)
		if err != nil {
			body = []byte(err.Error())
		} else if q.Want == wantNothing {
			body = nil
		}
		head, _ := binary.Append(nil, binary.BigEndian, copyReply{err != nil, next}) // the type has a fixed size
		reply := net.Buffers{binary.BigEndian.AppendUint32(head, uint32(len(body))), body}
		if _, err := reply.WriteTo(c); err != nil {
			return
		}
	}
}

// readCopy returns the body of the reply to q, and the value of copyReply.Next.
func (n *Node) readCopy(q copyRequest) (batches []byte, next int64, err error) {
	p := n.lookup(election.PartitionID{Topic: q.Topic, Index: q.Partition})
	if p == nil {
		return nil, 0, errors.New("the broker has no such replica")
	}
	log := p.Log()
	switch q.Want {
	case wantProducers:
		return log.ProducersBelow(q.Offset), q.Offset, p.checkReplicates()
	case wantEpochs:
		epochs := log.Epochs()
		if q.Offset < log.LogStartOffset() {
			return nil, 0, segment.ErrOffsetOutOfRange
		}
		return epochs, q.Offset, p.checkReplicates()
	}
	offset, end := max(q.Offset, log.LogStartOffset()), min(q.End, log.LogEndOffset())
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

// checkReplicates returns nil if the replica leads, even if it is suspended.
func (p *Partition) checkReplicates() error {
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
	defer context.AfterFunc(ctx, func() { c.Close() })()
	state, _, err := requestCopy(c, copyRequest{p.ID().Topic, p.ID().Index, offset, offset, want})
	return state, err
}

// readReplica asks another broker to read and verify its batches from offset to end, skipping those that it has
// deleted. If the callback each is not nil, the broker also sends the batches, and each receives them in chunks.
// readReplica returns the offset that it has reached, which is below end if the other broker's log is shorter.
func (p *Partition) readReplica(ctx context.Context, broker int32, offset, end int64, each func([]byte) error) (int64, error) {
	c, err := p.node.opts.Dial(ctx, broker, peer.Repair)
	if err != nil {
		return offset, err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	want := wantNothing
	if each != nil {
		want = wantBatches
	}
	for offset < end {
		batches, next, err := requestCopy(c, copyRequest{p.ID().Topic, p.ID().Index, offset, end, want})
		if err == nil && each != nil {
			err = each(batches)
		}
		if err != nil || next <= offset {
			return offset, err
		}
		offset = next
	}
	return offset, nil
}

func requestCopy(c *peer.Conn, q copyRequest) (batches []byte, next int64, err error) {
	_ = c.SetDeadline(time.Now().Add(copyTimeout)) // fails only if c is closed, and then so does the write
	if err := binary.Write(c, binary.BigEndian, q); err != nil {
		return nil, 0, err
	}
	var reply copyReply
	if err := binary.Read(c, binary.BigEndian, &reply); err != nil {
		return nil, 0, err
	}
	body, err := peer.ReadFrame(c, nil, math.MaxInt32)
	if err == nil && reply.Failed {
		err = fmt.Errorf("read at offset %d: %.500s", q.Offset, body)
	}
	return body, reply.Next, err
}
