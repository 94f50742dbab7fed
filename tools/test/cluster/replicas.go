package main

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// compareReplicas checks that all nodes, which must be stopped, hold the same bytes for each partition. Replicas may
// divide those bytes into segments differently. It returns the size of one copy.
func (c *cluster) compareReplicas() (total int64, err error) {
	data, _ := filepath.Glob(filepath.Join(c.nodes[0].data, topic+"-*"))
	offsets, _ := filepath.Glob(filepath.Join(c.nodes[0].data, "__consumer_offsets-*"))
	if len(data) != partitions || len(offsets) == 0 {
		return 0, fmt.Errorf("node 1 has %d partitions of %s and %d of __consumer_offsets", len(data), topic, len(offsets))
	}
	for _, dir := range append(data, offsets...) {
		want, err := digestOf(dir)
		if err != nil {
			return 0, err
		}
		for _, n := range c.nodes[1:] {
			name := filepath.Base(dir)
			if got, err := digestOf(filepath.Join(n.data, name)); err != nil {
				return 0, err
			} else if got != want {
				return 0, fmt.Errorf("replicas of %s differ: %d bytes on node 1, %d bytes on node %d", name, want.size, got.size, n.id)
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
