package rig

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"millrace/segment/batch"
	"millrace/segment/checkpointfile"
	"millrace/segment/dirmeta"
	"millrace/segment/vfs"
)

// CompareReplicas checks that the log dirs of stopped nodes hold the same bytes for each partition of a Workload and
// of moreTopics. Replicas may divide those bytes into segments differently.
// It returns the size of one copy.
func CompareReplicas(logDirs []string, moreTopics ...string) (total int64, err error) {
	return compareReplicas(logDirs, moreTopics, false)
}

// CompareTieredReplicas is CompareReplicas for a cluster with tiered topics, whose logs may begin at different offsets.
func CompareTieredReplicas(logDirs []string, moreTopics ...string) (total int64, err error) {
	return compareReplicas(logDirs, moreTopics, true)
}

func compareReplicas(logDirs, moreTopics []string, tiered bool) (total int64, err error) {
	// The last digit excludes the directories of removed replicas, which end in -delete.
	data, _ := filepath.Glob(filepath.Join(logDirs[0], WorkloadTopic+"-*[0-9]"))
	offsets, _ := filepath.Glob(filepath.Join(logDirs[0], "__consumer_offsets-*[0-9]"))
	if len(data) != WorkloadPartitions || len(offsets) == 0 {
		return 0, fmt.Errorf("%s has %d partitions of %s and %d of __consumer_offsets", logDirs[0], len(data), WorkloadTopic, len(offsets))
	}
	for _, topic := range moreTopics {
		dirs, _ := filepath.Glob(filepath.Join(logDirs[0], topic+"-*[0-9]"))
		if len(dirs) == 0 {
			return 0, fmt.Errorf("%s has no partition of %s", logDirs[0], topic)
		}
		data = append(data, dirs...)
	}
	for _, dir := range append(data, offsets...) {
		name := filepath.Base(dir)
		size, err := comparePartition(logDirs, name, tiered && !strings.HasPrefix(name, "__"))
		if err != nil {
			return 0, err
		}
		total += size
	}
	return total, nil
}

// comparePartition returns the number of bytes that it has compared. With onlyTails those are as many as the shortest log has.
func comparePartition(logDirs []string, name string, onlyTails bool) (int64, error) {
	var sizes []int64
	end := comparedEnd(logDirs, name)
	for _, dir := range logDirs {
		size, err := copyLog(io.Discard, filepath.Join(dir, name), 0, end)
		if err != nil {
			return 0, err
		}
		sizes = append(sizes, size)
	}
	shortest := slices.Min(sizes)
	var want []byte
	for i, dir := range logDirs {
		h := sha256.New()
		if _, err := copyLog(h, filepath.Join(dir, name), sizes[i]-shortest, end); err != nil {
			return 0, err
		}
		if i == 0 {
			want = h.Sum(nil)
		}
		if !bytes.Equal(h.Sum(nil), want) || !onlyTails && sizes[i] != sizes[0] {
			return 0, fmt.Errorf("replicas of %s differ: %d bytes in %s, %d bytes in %s", name, sizes[0], logDirs[0], sizes[i], dir)
		}
	}
	return shortest, nil
}

// comparedEnd returns the offset below which the replicas must be equal. Only __consumer_offsets has a limit, its highest known high
// watermark: a node that becomes a group coordinator while the cluster stops writes a record that may never be committed.
func comparedEnd(logDirs []string, name string) (end int64) {
	topic, partition, _ := dirmeta.ParsePartition(name)
	for _, dir := range logDirs {
		if f, err := checkpointfile.Load(vfs.OS{}, filepath.Join(dir, "replication-offset-checkpoint")); err == nil {
			committed, _ := f.Get(topic, partition)
			end = max(end, committed)
		}
	}
	if topic != "__consumer_offsets" || end == 0 {
		return math.MaxInt64
	}
	return end
}

// copyLog writes a partition's batches below offset end to w, without the first skip bytes. It returns their whole size.
func copyLog(w io.Writer, dir string, skip, end int64) (size int64, _ error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return 0, err
	}
	for _, e := range entries {
		if filepath.Ext(e.Name()) != ".log" {
			continue
		}
		content, err := os.ReadFile(filepath.Join(dir, e.Name()))
		content = batchesBelow(content, end)
		if err == nil {
			_, err = w.Write(content[min(max(skip-size, 0), int64(len(content))):])
		}
		if err != nil {
			return 0, err
		}
		size += int64(len(content))
	}
	return size, nil
}

// batchesBelow cuts the content of a segment before the first batch from offset end on.
func batchesBelow(content []byte, end int64) []byte {
	for at := 0; at+batch.HeaderSize <= len(content); {
		b := batch.Batch(content[at:])
		if b.BaseOffset() >= end {
			return content[:at]
		}
		at += max(b.Size(), batch.HeaderSize)
	}
	return content
}
