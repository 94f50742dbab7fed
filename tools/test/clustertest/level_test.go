package clustertest

import (
	"context"
	"strings"
	"testing"

	"millrace/broker/meta"
)

func TestNodesRefuseAClusterOfALowerLevel(t *testing.T) {
	t.Parallel()
	c := New(t, Options{FeatureLevel: meta.OldestLevel - 1})
	ctx, cancel := context.WithTimeout(t.Context(), Timeout)
	results := make(chan error)
	for _, n := range c.Nodes {
		go func() { results <- n.TryStart(ctx) }()
	}
	if err := <-results; err == nil || !strings.Contains(err.Error(), "the cluster is at feature level 11") {
		t.Errorf("the first start returned %v", err)
	}
	cancel() // the last node has no majority left to catch up with
	for range c.Nodes[1:] {
		if <-results == nil {
			t.Error("a node has started")
		}
	}
}
