package clustertest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/health"
)

// Must ends the test on an error.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// WantCode ends the test unless a protocol error code stands for want.
func WantCode(t testing.TB, what string, code int16, want error) {
	t.Helper()
	if got := kerr.ErrorForCode(code); got != want {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

// AwaitSeries waits until a running broker exports the given line.
func (c *Cluster) AwaitSeries(line string) {
	c.t.Helper()
	c.Await(line, func() bool {
		for _, n := range c.Running() {
			if _, text := n.Get("/metrics"); strings.Contains(text, "millrace_"+line+"\n") {
				return true
			}
		}
		return false
	})
}

// AwaitLogged waits until [Node.Logged] is true.
func (c *Cluster) AwaitLogged(n *Node, parts ...string) {
	c.t.Helper()
	c.Await(fmt.Sprintf("node %d logs %q", n.ID, parts), func() bool { return n.Logged(parts...) })
}

// AwaitHealth checks the cluster through one broker until a line of the chosen list has all the parts.
func (n *Node) AwaitHealth(list func(*health.Report) []string, parts ...string) (h *health.Report) {
	c := n.cluster
	c.t.Helper()
	client := c.Client(kgo.SeedBrokers(n.Addr))
	defer func() {
		if c.t.Failed() {
			c.t.Logf("the last report: %+v", h)
		}
	}()
	c.Await(fmt.Sprintf("node %d reports %q", n.ID, parts), func() bool {
		var err error
		h, err = health.Check(c.t.Context(), client)
		return err == nil && slices.ContainsFunc(list(h), func(line string) bool {
			return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(line, part) })
		})
	})
	return h
}

// Warnings chooses that list for [Node.AwaitHealth].
func Warnings(h *health.Report) []string { return h.Warnings }

// WantPolled polls until it has as many records as wanted, and compares their values in sorted order.
func WantPolled(t *testing.T, consumer *kgo.Client, want ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), Timeout)
	defer cancel()
	var got []string
	for len(got) < len(want) && ctx.Err() == nil {
		fetches := consumer.PollFetches(ctx)
		fetches.EachError(func(topic string, partition int32, err error) { t.Errorf("poll %s-%d: %v", topic, partition, err) })
		fetches.EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Fatalf("polled %q, want %q", got, want)
	}
}

// AwaitMetric waits until [Node.Metric] returns want.
func (n *Node) AwaitMetric(name string, want float64) {
	n.cluster.t.Helper()
	n.cluster.Await(fmt.Sprintf("%s is %v on node %d", name, want, n.ID), func() bool { return n.Metric(name) == want })
}

// WantValues checks that got is the concatenation of want.
func WantValues(t testing.TB, what string, got []string, want ...[]string) {
	t.Helper()
	if all := slices.Concat(want...); !slices.Equal(got, all) {
		t.Fatalf("%s has the %d values %.500s, want the %d values %.500s", what, len(got), fmt.Sprint(got), len(all), fmt.Sprint(all))
	}
}

// AwaitDirectory waits until a name exists, or does not exist, in n.Dirs[dir].
func (n *Node) AwaitDirectory(dir int, name string, exists bool) {
	n.cluster.t.Helper()
	n.cluster.Await(fmt.Sprintf("%s exists on node %d: %t", name, n.ID, exists), func() bool {
		_, err := os.Stat(filepath.Join(n.Dirs[dir], name))
		return (err == nil) == exists
	})
}

// WantError fails the test, which goes on, unless got wraps want.
func WantError(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}
