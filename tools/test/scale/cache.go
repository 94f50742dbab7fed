package scale

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"

	"millrace/bench/load"
	"millrace/bench/load/proc"
)

const (
	recordBytes = 1000
	// metadataBytes allows for blocks of directories and indexes, which the node reads now and then whatever consumers do.
	metadataBytes = 64 << 10
)

// topic is a topic with the number of bytes that it gets.
type topic struct {
	name                 string
	partitions, replicas int
	bytes                int64
}

func (c *cluster) behind(ctx context.Context) error {
	t := topic{"recent", 16, 1, 2 * gb}
	if err := c.load(ctx, "produce", t); err != nil {
		return err
	}
	return errors.Join(c.consumeFromMemory(ctx, t), c.consumeFromMemory(ctx, t))
}

func (c *cluster) replicated(ctx context.Context) error {
	t := topic{"recent", 1, 3, gb}
	if err := c.load(ctx, "produce", t); err != nil {
		return err
	}
	cached, err := c.cachedBytes(ctx)
	if cached > t.bytes {
		return fmt.Errorf("the nodes cache %d bytes of a topic of %d", cached, t.bytes)
	}
	return errors.Join(err, c.consumeFromMemory(ctx, t))
}

func (c *cluster) scan(ctx context.Context) error {
	old, recent := topic{"old", 1, 1, 3 * gb}, topic{"recent", 1, 1, 6 * gb / 10}
	if err := errors.Join(c.load(ctx, "produce", old), c.load(ctx, "produce", recent), c.load(ctx, "consume", old)); err != nil {
		return err
	}
	return c.consumeFromMemory(ctx, recent)
}

func (c *cluster) pressure(ctx context.Context) error {
	const otherBytes = 2000 << 20
	t := topic{"recent", 6, 1, 3 * gb}
	if err := c.load(ctx, "produce", t); err != nil {
		return err
	}
	before, err := c.cachedBytes(ctx)
	if err != nil {
		return err
	}
	// The second program fills a buffer that does not fit beside the caches.
	script := fmt.Sprintf(`echo $$ >"$0" && exec dd if=/dev/zero of=/dev/null bs=%d count=2`, otherBytes)
	if out, err := exec.CommandContext(ctx, "sh", "-c", script, filepath.Join(c.cgroup, "cgroup.procs")).CombinedOutput(); err != nil {
		return fmt.Errorf("another program in the cgroup has failed: %w: %s", err, out)
	}
	after, err := c.cachedBytes(ctx)
	fmt.Printf("  the caches went from %d to %d MiB while another program took %d MiB\n", before>>20, after>>20, otherBytes>>20)
	if err == nil && after >= before {
		err = errors.New("the caches have not shrunk")
	}
	return errors.Join(err, c.load(ctx, "consume", t))
}

func (c *cluster) cachedBytes(ctx context.Context) (int64, error) {
	return c.Metric(ctx, "millrace_log_cache_bytes")
}

func (c *cluster) consumeFromMemory(ctx context.Context, t topic) error {
	before, err := c.reads(ctx)
	if err = errors.Join(err, c.load(ctx, "consume", t)); err != nil {
		return err
	}
	after, err := c.reads(ctx)
	records, disk := after.records-before.records, after.disk-before.disk
	fmt.Printf("  %d bytes of records were read from files, and %d bytes from disk\n", records, disk)
	if err == nil && (records > 0 || disk > metadataBytes) {
		err = fmt.Errorf("consuming %d recent bytes has read %d bytes from files and %d from disk", t.bytes, records, disk)
	}
	return err
}

// reads are the bytes that all nodes have read so far.
type reads struct {
	records int64 // from segment files, even if the page cache had them
	disk    int64
}

func (c *cluster) reads(ctx context.Context) (r reads, err error) {
	r.records, err = c.Metric(ctx, "millrace_log_file_read_bytes_total")
	for _, pid := range c.pids() {
		n, failed := proc.DiskReadBytes(pid)
		r.disk, err = r.disk+n, errors.Join(err, failed)
	}
	return r, err
}

// load produces or consumes all of t. The consumer checks the CRC of each batch.
func (c *cluster) load(ctx context.Context, mode string, t topic) error {
	l := load.Defaults()
	l.Mode, l.MaxTime = mode, scenarioLimit
	l.Topic, l.Partitions, l.Replicas, l.Size, l.Records = t.name, t.partitions, t.replicas, recordBytes, t.bytes/recordBytes
	_, err := c.generate(ctx, l)
	return err
}
