package selftest

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"millrace/broker/base/extension/hardware"
	"millrace/broker/base/metrics/status"
	"millrace/broker/base/speed"
	"millrace/net/wait"
	"millrace/segment/vfs"
)

const (
	blockBytes    = 1 << 20
	maxFileBytes  = 256 << 20
	maxTotalBytes = 32 << 30              // for each log dir and each link
	maxLinks      = 2                     // as many as a leader usually has followers
	maxQueueTime  = 50 * time.Millisecond // see speed.Rate
)

// phase is a part of a test, in tenths of its duration. Fixed times keep the brokers in the same phase without any message.
type phase struct{ from, to time.Duration }

// The light phases come first, so that the client can cancel the test if another broker refuses it.
var (
	linkLatency = phase{0, 1}
	diskLatency = phase{1, 2}
	linkRate    = phase{2, 5}
	diskRate    = phase{5, 10}
)

// schedule has the times of one test.
type schedule struct {
	ctx   context.Context // ends with the test
	began time.Time
	tenth time.Duration
}

// measure tests all log dirs, and the links to the brokers that follow this one in the order of their IDs.
func (s *Service) measure(ctx context.Context, q hardware.Query, node status.Node, brokers []int32) (hardware.Node, error) {
	tests, ctx := errgroup.WithContext(ctx)
	t := schedule{ctx, time.Now(), min(q.Duration, hardware.Duration) / 10}
	n := hardware.Node{ID: node.ID, StartedMs: q.StartedMs}
	n.Disks, n.Links = make([]hardware.Disk, len(node.Disks)), make([]hardware.Link, min(max(len(brokers)-1, 0), maxLinks))
	for i, d := range node.Disks {
		n.Disks[i].Dir = d.Path
		tests.Go(func() error {
			if err := t.testDisk(&n.Disks[i], d.FreeBytes/int64(len(node.Disks))); err != nil {
				return fmt.Errorf("write a temporary file in %s: %w", d.Path, err)
			}
			return nil
		})
	}
	slices.Sort(brokers)
	for i := range n.Links {
		l := &n.Links[i]
		l.To = brokers[(slices.Index(brokers, n.ID)+1+i)%len(brokers)]
		tests.Go(func() error {
			if err := s.testLink(t, l); err != nil {
				return fmt.Errorf("send to broker %d: %w", l.To, err)
			}
			return nil
		})
	}
	return n, tests.Wait()
}

func (t schedule) testDisk(d *hardware.Disk, freeBytes int64) error {
	small, err := speed.Create(d.Dir, vfs.BlockSize, speed.MaxSamples)
	if err != nil {
		return err
	}
	defer small.Close()
	// Other brokers may be testing the same file system, so the file takes only a small part of the free space.
	large, err := speed.Create(d.Dir, blockBytes, max(1, min(freeBytes/64, maxFileBytes)/blockBytes))
	if err != nil {
		return err
	}
	defer large.Close()
	if err := t.latency(diskLatency, &d.Speed, small.WriteBlock); err != nil {
		return err
	}
	// A file system that copies on write takes new space even for an overwrite, and frees the old space later.
	return t.rate(diskRate, &d.Speed, min(freeBytes/8, maxTotalBytes), large.WriteBlock)
}

func (t schedule) latency(p phase, s *hardware.Speed, op func() error) error {
	return t.during(p, func(ctx context.Context) error {
		times, err := speed.Latencies(ctx, op)
		if err == nil {
			s.Median, s.P99 = speed.Percentiles(times)
		}
		return err
	})
}

func (t schedule) rate(p phase, s *hardware.Speed, totalBytes int64, op func() error) error {
	return t.during(p, func(ctx context.Context) error {
		rate, err := speed.Rate(ctx, totalBytes/blockBytes, s.Median+maxQueueTime, op)
		s.BytesPerSecond = rate * blockBytes
		return err
	})
}

// during waits for the start of p, and calls f with a context that ends with p.
func (t schedule) during(p phase, f func(context.Context) error) error {
	if !wait.Sleep(t.ctx.Done(), time.Until(t.began.Add(p.from*t.tenth))) {
		return t.ctx.Err()
	}
	ctx, cancel := context.WithDeadline(t.ctx, t.began.Add(p.to*t.tenth))
	defer cancel()
	return f(ctx)
}
