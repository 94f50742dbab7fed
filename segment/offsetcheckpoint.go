package segment

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"slices"
	"sort"
	"strconv"
	"strings"
	"sync"

	"millrace/segment/vfs"
)

type topicPartition struct {
	topic     string
	partition int32
}

// offsetCheckpoint is one of Kafka's checkpoint files of a log dir, an offset for each partition:
//
//	0                       version
//	2                       entries
//	topic-a 0 4711
//	topic-b 3 0
//
// Where a wrong digit could cost records it ends with a sum:
//
//	#crc32c 0 2774123456    CRC-32C of all before this line
//
// Kafka takes that for a partition it does not have, and leaves it out when it writes the file.
type offsetCheckpoint struct {
	disk   Disk
	path   string
	summed bool // written with a sum

	mu      sync.Mutex
	entries map[topicPartition]int64
	dirty   bool
	// Entries that were removed and may still be on the disk, before and during the write under way.
	removed, leaving map[topicPartition]bool

	writeMu sync.Mutex // serialises writing, so that the newest content comes last
}

// sumEntry is what the line with the sum begins with.
const sumEntry = "#crc32c 0 "

// maxCheckpointEntries bounds what is believed of the second line.
const maxCheckpointEntries = 10_000_000

// loadOffsetCheckpoint reads the file. A missing file is empty, and so is one without a byte, as Kafka makes them; a damaged
// one is an error that wraps ErrCorrupt, and the checkpoint is empty.
func loadOffsetCheckpoint(disk Disk, path string) (*offsetCheckpoint, error) {
	c := &offsetCheckpoint{disk: disk, path: path, entries: map[topicPartition]int64{}}
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(b) == 0 {
		return c, nil
	}
	if err != nil {
		return c, err
	}
	entries, err := parseOffsetCheckpoint(bufio.NewScanner(bytes.NewReader(b)))
	if err == nil {
		err = VerifySum(b)
	}
	if err != nil {
		return c, fmt.Errorf("%w: %s: %w", ErrCorrupt, path, err)
	}
	c.entries = entries
	return c, nil
}

// VerifySum compares the sum of a checkpoint with what is before it. A file that Kafka wrote has none, nor has an empty one.
func VerifySum(b []byte) error {
	at := bytes.LastIndexByte(b[:max(len(b)-1, 0)], '\n') + 1
	sum, ok := strings.CutPrefix(string(b[at:]), sumEntry)
	if want := crc32.Checksum(b[:at], castagnoli); ok && strings.TrimSpace(sum) != strconv.FormatUint(uint64(want), 10) {
		return fmt.Errorf("CRC %s, %d computed", strings.TrimSpace(sum), want)
	}
	return nil
}

func parseOffsetCheckpoint(in *bufio.Scanner) (map[topicPartition]int64, error) {
	header := [2]int{}
	for i := range header {
		if !in.Scan() {
			return nil, fmt.Errorf("line %d missing", i+1)
		}
		n, err := strconv.Atoi(strings.TrimSpace(in.Text()))
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
		header[i] = n
	}
	if header[0] != 0 || header[1] < 0 || header[1] > maxCheckpointEntries {
		return nil, fmt.Errorf("version %d, %d entries", header[0], header[1])
	}
	entries, sums := map[topicPartition]int64{}, 0
	for in.Scan() {
		if strings.HasPrefix(in.Text(), sumEntry) {
			sums++
			continue
		}
		f := strings.Fields(in.Text())
		if len(f) != 3 {
			return nil, fmt.Errorf("entry %q", in.Text())
		}
		p, err := strconv.ParseInt(f[1], 10, 32)
		if err != nil {
			return nil, fmt.Errorf("entry %q: %w", in.Text(), err)
		}
		o, err := strconv.ParseInt(f[2], 10, 64)
		if err != nil || o < 0 {
			return nil, fmt.Errorf("entry %q: offset", in.Text())
		}
		entries[topicPartition{f[0], int32(p)}] = o
	}
	if err := in.Err(); err != nil {
		return nil, err
	}
	if n := len(entries) + sums; n != header[1] {
		return nil, fmt.Errorf("%d entries, %d announced", n, header[1])
	}
	return entries, nil
}

func (c *offsetCheckpoint) get(topic string, partition int32) (int64, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	o, ok := c.entries[topicPartition{topic, partition}]
	return o, ok
}

// set changes an entry in memory; write makes it durable.
func (c *offsetCheckpoint) set(topic string, partition int32, offset int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries[topicPartition{topic, partition}] = offset
	c.dirty = true
}

func (c *offsetCheckpoint) remove(topic string, partition int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.entries[topicPartition{topic, partition}]; ok {
		delete(c.entries, topicPartition{topic, partition})
		c.dirty = true
		if c.removed == nil {
			c.removed = map[topicPartition]bool{}
		}
		c.removed[topicPartition{topic, partition}] = true
	}
}

// partitions lists what there is an entry for.
func (c *offsetCheckpoint) partitions() []topicPartition {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.entries))
}

// forget is remove, and when it returns nil there is no entry on the disk either.
func (c *offsetCheckpoint) forget(topic string, partition int32) error {
	c.remove(topic, partition)
	c.mu.Lock()
	tp := topicPartition{topic, partition}
	there := c.removed[tp] || c.leaving[tp]
	c.mu.Unlock()
	if !there {
		return nil
	}
	return c.write()
}

// write makes all changes before it durable.
func (c *offsetCheckpoint) write() error {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	c.mu.Lock()
	if !c.dirty {
		c.mu.Unlock()
		return nil
	}
	lines := make([]string, 0, len(c.entries))
	for tp, o := range c.entries {
		lines = append(lines, fmt.Sprintf("%s %d %d\n", tp.topic, tp.partition, o))
	}
	c.dirty, c.leaving, c.removed = false, c.removed, nil
	c.mu.Unlock()
	sort.Strings(lines)
	err := vfs.WriteAtomic(c.disk, c.path, c.format(lines))
	c.mu.Lock()
	defer c.mu.Unlock()
	left := c.leaving
	c.leaving = nil
	if err != nil {
		c.dirty = true
		if c.removed == nil {
			c.removed = left
		} else {
			maps.Copy(c.removed, left)
		}
		return fmt.Errorf("write checkpoint: %w", err)
	}
	return nil
}

func (c *offsetCheckpoint) format(lines []string) []byte {
	if !c.summed {
		return fmt.Appendf(nil, "0\n%d\n%s", len(lines), strings.Join(lines, ""))
	}
	b := fmt.Appendf(nil, "0\n%d\n%s", len(lines)+1, strings.Join(lines, ""))
	return fmt.Appendf(b, "%s%d\n", sumEntry, crc32.Checksum(b, castagnoli))
}
