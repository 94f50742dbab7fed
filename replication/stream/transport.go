// Package stream carries replication messages and record batches between brokers.
package stream

import (
	"context"
	"log/slog"

	"millrace/net/peer"
	"millrace/replication/election"
	"millrace/replication/isr"
	"millrace/segment"
)

// Broker is the set of replicas that a Transport serves. The Transport holds none of its locks when it calls a Broker
// or a Replica.
type Broker interface {
	// Replica returns the local replica of a partition, or nil. It is called for each message, and must not wait for I/O.
	Replica(id election.PartitionID) Replica
	// LeaderLost calls isr.Replica.StreamLost(leader) on the replicas whose role is Follower, and on no others: the
	// stream in the opposite direction is still intact, and its follower would not subscribe again.
	LeaderLost(leader isr.BrokerID)
	// FollowerLost calls isr.Replica.StreamLost(follower) on the replicas whose role is Leader, and on no others.
	FollowerLost(follower isr.BrokerID)
}

// Replica is the local replica of one partition. Its methods may be called concurrently.
type Replica interface {
	// Step passes m to isr.Replica.Step and starts the resulting actions. If one of them is Append, Step appends the
	// batches and returns after LogOperationDone. Otherwise it must not wait for I/O. The batches are valid only
	// during the call.
	Step(m isr.Message, batches []byte)
	// Read appends to dst the whole batches from offset on, up to about maxBytes but at least one, and returns the
	// offset after the last of them. If block is false, it returns segment.ErrWouldBlock instead of waiting for the disk.
	Read(dst []segment.Range, offset int64, maxBytes int, block bool) (_ []segment.Range, end int64, _ error)
	// Frame calls isr.Replica.Frame.
	Frame(to isr.BrokerID, s isr.Subscription, offset, end int64) (isr.Message, bool)
	// LogDir returns a comparable value that identifies the replica's log dir. It must not wait for I/O.
	LogDir() any
}

// Options configures a Transport.
type Options struct {
	ID     isr.BrokerID
	Broker Broker
	// Dial connects to another broker. It must return soon after ctx has ended.
	Dial func(ctx context.Context, broker int32, purpose peer.Purpose) (*peer.Conn, error)
	// Compression is what this broker asks its leaders for: "auto" (the default), "none", "s2" or "zstd".
	Compression string
	Logger      *slog.Logger
}

// Offsets are the offsets of a leader that its followers must learn.
type Offsets struct {
	LogStartOffset, HighWatermark, LogEndOffset int64
}

// Stats are the counters of a Transport. Payload is record batches before compression. Wire bytes are all bytes that
// were written to or read from the sockets.
type Stats struct {
	PayloadBytesSent, PayloadBytesReceived int64
	WireBytesSent, WireBytesReceived       int64
	Connections                            int64 // open now
	StreamsLost                            int64
}

// Transport is one broker's end of all its replication streams.
type Transport struct{ opts Options }

// New returns a Transport. It starts no goroutine until there is a stream.
func New(opts Options) *Transport { return &Transport{opts} }

// Accept takes over a connection from a follower, whose purpose is ReplicaTail or ReplicaCatchUp. It does not block.
func (t *Transport) Accept(c *peer.Conn) { _ = c.Close() }

// Send carries out the action isr.Send. It does not block, and may be called under the replica's lock.
func (t *Transport) Send(id election.PartitionID, m isr.Message) {}

// StartSending carries out the action isr.StartSending, whose message is m, and returns the sender of the subscription.
// Call it during the Replica.Step that delivered the subscription. It does not block.
func (t *Transport) StartSending(id election.PartitionID, r Replica, m isr.Message, now Offsets) *Sender {
	return &Sender{}
}

// Stats returns the current counters.
func (t *Transport) Stats() Stats { return Stats{} }

// Close ends all streams. It does not wait for calls of Replica.Step and Replica.Read that are waiting for a disk.
func (t *Transport) Close() {}

// Sender sends the frames of one subscription. Call its methods under the replica's lock. They do not block.
type Sender struct{}

// Notify tells the sender the leader's offsets. Call it after every event that may have changed one. It costs three
// comparisons if none has.
func (s *Sender) Notify(now Offsets) {}

// Stop carries out the action isr.StopSending. It may be called more than once.
func (s *Sender) Stop() {}
