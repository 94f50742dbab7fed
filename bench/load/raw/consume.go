package raw

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"millrace/segment/batch"
)

const (
	fetchVersion = 11
	// The size limits of a Fetch request are the defaults of franz-go and the Java client.
	fetchBytes          = 50 << 20
	fetchPartitionBytes = 1 << 20
)

// Consumers read all partitions of a Cluster with fetch sessions (KIP-227). They join no group and commit no offsets.
// Set the fields up to Hook, and then call Prepare and Run once.
type Consumers struct {
	// Count consumers divide the partitions among them. There are FanOut such sets, so each record is read FanOut times.
	Count, FanOut int
	// FromEnd skips the records that exist when Prepare is called. UntilEnd stops after those records.
	FromEnd, UntilEnd bool
	MaxWait           time.Duration
	// Stamped says that Producers of this process write the batches without compression. If not, the latency of a batch counts from
	// its timestamp, which is up to a millisecond earlier.
	Stamped bool
	// OnBatch receives the number of records in each batch, and the time from which their latency counts.
	OnBatch func(records int64, since time.Time)
	// Hook may implement kgo.HookBrokerE2E and kgo.HookBrokerThrottle, or be nil.
	Hook kgo.Hook

	Read Tally
	// Missed counts the offsets that consumers passed without finding a record, as after retention or compaction.
	Missed atomic.Int64
	// Retries counts how often a consumer connected again.
	Retries atomic.Int64
	// Throttled is set once a quota has delayed a consumer, and Skipped once retention has deleted records before one could read them.
	Throttled, Skipped atomic.Bool

	cluster    *Cluster
	start, end []int64 // offsets by index
}

// consumer reads some of the partitions.
type consumer struct {
	*Consumers
	// positions has the next offset of each partition, by index. The consumers of a set share it, and each uses its own elements.
	positions []int64
}

// Prepare finds the offsets at which the consumers start.
func (cs *Consumers) Prepare(ctx context.Context, c *Cluster) (err error) {
	cs.cluster = c
	cs.end, err = c.offsets(ctx, kadm.NewClient(c.client).ListEndOffsets)
	cs.start = cs.end
	if err == nil && !cs.FromEnd {
		cs.start, err = c.offsets(ctx, kadm.NewClient(c.client).ListStartOffsets)
	}
	return err
}

// Available returns how many offsets the partitions now have after those at which the consumers started.
func (cs *Consumers) Available(ctx context.Context) (count int64, _ error) {
	ends, err := cs.cluster.offsets(ctx, kadm.NewClient(cs.cluster.client).ListEndOffsets)
	for index, end := range ends {
		count += end - cs.start[index]
	}
	return count, err
}

// Run reads until ctx ends or UntilEnd applies, and then returns nil. It returns an error if a partition cannot be read, or a batch is corrupt.
func (cs *Consumers) Run(ctx context.Context) error {
	running, reading := errgroup.WithContext(ctx)
	for range cs.FanOut {
		c := consumer{cs, slices.Clone(cs.start)}
		for first := range min(cs.Count, len(cs.start)) {
			var indexes []int
			for index := first; index < len(cs.start); index += cs.Count {
				indexes = append(indexes, index)
			}
			running.Go(func() error {
				return cs.cluster.followLeaders(reading, indexes, c.session, func() { cs.Retries.Add(1) })
			})
		}
	}
	err := running.Wait()
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// session fetches, and skips the records that retention has deleted. An offset beyond the end of a log stays an error.
func (c consumer) session(ctx context.Context, conn *conn, indexes []int) error {
	for {
		err := c.fetch(conn, indexes)
		if !errors.Is(err, kerr.OffsetOutOfRange) {
			return err
		}
		starts, listErr := c.cluster.offsets(ctx, kadm.NewClient(c.cluster.client).ListStartOffsets)
		if listErr != nil || !slices.ContainsFunc(indexes, func(index int) bool { return c.positions[index] < starts[index] }) {
			return cmp.Or(listErr, err)
		}
		c.Skipped.Store(true)
		for _, index := range indexes {
			c.advance(index, starts[index], 0)
		}
		conn.readPieces(conn.unread, nil)
	}
}

// advance moves a position to next, after the given number of records was read.
func (c consumer) advance(index int, next int64, records int32) {
	if missed := next - c.positions[index] - int64(records); missed > 0 {
		c.Missed.Add(missed)
	}
	c.positions[index] = max(c.positions[index], next)
}

// fetch runs one fetch session. The first request names all partitions, and each later one only those whose position has changed.
func (c consumer) fetch(conn *conn, indexes []int) error {
	var buffer []byte
	var id, epoch int32 // of the fetch session
	isUnread := func(index int) bool { return c.positions[index] < c.end[index] }
	for changed := slices.Clone(indexes); !c.UntilEnd || slices.ContainsFunc(indexes, isUnread); {
		buffer = c.encode(conn.beginRequest(buffer, kmsg.Fetch, fetchVersion), id, epoch, changed)
		sentAt := time.Now()
		if err := conn.send(buffer); err != nil {
			return err
		}
		size, throttleMs, code := conn.beginResponse(), conn.int32(), conn.int16()
		id, changed = conn.int32(), changed[:0]
		if err := cmp.Or(conn.err, kerr.ErrorForCode(code)); err != nil {
			return err
		}
		err := c.cluster.eachPartition(conn, func(index int) error {
			if _, isOwn := slices.BinarySearch(indexes, index); !isOwn {
				return errMalformed
			}
			before := c.positions[index]
			err := c.readPartition(conn, index)
			if c.positions[index] != before {
				changed = append(changed, index)
			}
			return err
		})
		if err != nil {
			return err
		}
		conn.observe(c.Hook, kmsg.Fetch, kgo.BrokerE2E{BytesWritten: len(buffer), BytesRead: size, ReadWait: time.Since(sentAt)}, throttleMs)
		if throttleMs > 0 {
			c.Throttled.Store(true)
		}
		if id == 0 { // the broker has no room for a session
			epoch, changed = 0, append(changed[:0], indexes...)
		} else {
			epoch++
			slices.Sort(changed)
		}
	}
	return nil
}

func (c consumer) encode(b []byte, sessionID, sessionEpoch int32, indexes []int) []byte {
	b = kbin.AppendInt32(b, -1) // the replica ID of a consumer
	b = kbin.AppendInt32(b, int32(c.MaxWait.Milliseconds()))
	b = kbin.AppendInt32(b, 1) // the least bytes
	b = kbin.AppendInt32(b, fetchBytes)
	b = kbin.AppendInt8(b, 0) // read uncommitted
	b = kbin.AppendInt32(b, sessionID)
	b = kbin.AppendInt32(b, sessionEpoch)
	b = appendByTopic(b, c.cluster, indexes, func(index int) int { return index }, func(b []byte, index int) []byte {
		b = kbin.AppendInt32(b, -1) // no leader epoch
		b = kbin.AppendInt64(b, c.positions[index])
		b = kbin.AppendInt64(b, -1) // no log start offset
		return kbin.AppendInt32(b, fetchPartitionBytes)
	})
	b = kbin.AppendInt32(b, 0)      // no forgotten topics
	return kbin.AppendString(b, "") // no rack
}

func (c consumer) readPartition(conn *conn, index int) error {
	if err := kerr.ErrorForCode(conn.int16()); err != nil {
		return err
	}
	conn.read(24)                              // the high watermark, the last stable offset and the log start offset
	conn.readPieces(16*int(conn.int32()), nil) // the aborted transactions
	conn.int32()                               // the preferred replica
	left := int(conn.int32())
	for left >= batch.HeaderSize && conn.err == nil {
		var copied [batch.HeaderSize]byte
		copy(copied[:], conn.read(batch.HeaderSize))
		header := batch.Batch(copied[:])
		left -= batch.HeaderSize
		rest := header.Size() - batch.HeaderSize
		if rest > left { // a response may end within a batch
			break
		}
		if err := c.readBatch(conn, index, header); err != nil {
			return err
		}
		left -= rest
	}
	conn.readPieces(left, nil)
	return conn.err
}

var errCorrupt = errors.New("the CRC does not match")

// readBatch reads the records that follow a header, and advances the position.
func (c consumer) readBatch(conn *conn, index int, header batch.Batch) error {
	crc, rest := batch.UpdateCRC(0, header[batch.CRCStart:]), header.Size()-batch.HeaderSize
	if rest < 0 {
		return errMalformed
	}
	trailerSize := min(rest, trailerBytes)
	conn.readPieces(rest-trailerSize, func(piece []byte) { crc = batch.UpdateCRC(crc, piece) })
	trailer := conn.read(trailerSize)
	if conn.err != nil {
		return conn.err
	}
	if batch.UpdateCRC(crc, trailer) != header.CRC() {
		return fmt.Errorf("batch at offset %d: %w", header.BaseOffset(), errCorrupt)
	}
	c.advance(index, header.NextOffset(), header.Count())
	if header.Count() == 0 || header.IsControl() {
		return nil
	}
	since := time.UnixMilli(header.BaseTimestamp())
	if c.Stamped && header.Codec() == batch.None && len(trailer) == trailerBytes {
		since = origin.Add(time.Duration(binary.BigEndian.Uint64(trailer)))
	}
	c.Read.add(identity{index, header.BaseOffset(), header.ProducerID(), header.BaseSequence(), header.Count()})
	c.OnBatch(int64(header.Count()), since)
	return nil
}
