package main

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestReplicasMayDifferInTheirSegmentsButNotInOneByte(t *testing.T) {
	c := &cluster{}
	write := func(n *node, name, content string) {
		path := filepath.Join(n.data, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for id := int32(1); id <= nodeCount; id++ {
		n := &node{id: id, data: t.TempDir()}
		c.nodes = append(c.nodes, n)
		write(n, "__consumer_offsets-0/0.log", "commits")
		for p := range partitions {
			write(n, fmt.Sprintf("%s-%d/0.log", topic, p), "records")
		}
	}
	write(c.nodes[2], topic+"-4/0.log", "rec")
	write(c.nodes[2], topic+"-4/3.log", "ords")
	if _, err := c.compareReplicas(); err != nil {
		t.Error(err)
	}
	write(c.nodes[2], topic+"-4/3.log", "ordz")
	if _, err := c.compareReplicas(); err == nil {
		t.Error("a changed byte went unnoticed")
	}
}
