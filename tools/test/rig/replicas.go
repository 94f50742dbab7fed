package rig

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// CompareReplicas checks that the log dirs of stopped nodes hold the same bytes for each partition of a Workload and
// of moreTopics. Replicas may divide those bytes into segments differently.
// It returns the size of one copy.
func CompareReplicas(logDirs []string, moreTopics ...string) (total int64, err error) {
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
		want, err := digestOf(dir)
		if err != nil {
			return 0, err
		}
		for _, other := range logDirs[1:] {
			name := filepath.Base(dir)
			if got, err := digestOf(filepath.Join(other, name)); err != nil {
				return 0, err
			} else if got != want {
				return 0, fmt.Errorf("replicas of %s differ: %d bytes in %s, %d bytes in %s", name, want.size, logDirs[0], got.size, other)
			}
		}
		total += want.size
	}
	return total, nil
}

type digest struct {
	size int64
	sum  [sha256.Size]byte
}

// digestOf hashes the segment files of a partition in offset order.
func digestOf(dir string) (d digest, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return d, err
	}
	h := sha256.New()
	for _, e := range entries {
		if filepath.Ext(e.Name()) != ".log" {
			continue
		}
		f, err := os.Open(filepath.Join(dir, e.Name()))
		if err != nil {
			return d, err
		}
		n, err := io.Copy(h, f)
		f.Close()
		if err != nil {
			return d, err
		}
		d.size += n
	}
	h.Sum(d.sum[:0])
	return d, nil
}
