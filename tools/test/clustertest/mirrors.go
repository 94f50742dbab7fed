package clustertest

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"testing"

	"millrace/broker/base/extension"
	"millrace/broker/feature/mirror/mirrors"
)

// MirrorGroupProps returns settings with small internal topics, quick groups and frequent retention.
func MirrorGroupProps() map[string]string {
	props := QuickConsumerGroups()
	maps.Copy(props, map[string]string{
		"offsets.topic.num.partitions": "2", "share.coordinator.state.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1",
		"group.share.min.heartbeat.interval.ms": "100", "group.share.heartbeat.interval.ms": "100", "log.retention.check.interval.ms": "100",
	})
	return props
}

// StartTwoSites starts two clusters of one node each.
func StartTwoSites(t *testing.T) (a, b *Cluster) {
	t.Parallel()
	return Start(t, Options{Single: true, Props: MirrorGroupProps()}), Start(t, Options{Single: true, Props: MirrorGroupProps()})
}

// CopyFrom creates the mirror, and waits until it has partition 0 of t.
func (c *Cluster) CopyFrom(source *Cluster) {
	c.t.Helper()
	c.Mirror(mirrors.Command{Verb: mirrors.Create, Settings: source.AsSource()})
	c.AwaitCopy(source, "t", 0)
}

// PauseCopy pauses the mirror, and waits until partition 0 of t has stopped.
func (c *Cluster) PauseCopy() {
	c.t.Helper()
	c.Mirror(mirrors.Command{Verb: mirrors.Pause})
	c.AwaitMirror("is paused", "t", 0, func(p mirrors.Partition) bool { return p.State == mirrors.Paused })
}

// MirrorName is that of the mirror in all tests.
const MirrorName = "dr"

// AskFirst sends a query to the first running node.
func AskFirst[Q, A any](c *Cluster, call extension.Call[Q, A], name string, query Q) (A, error) {
	c.t.Helper()
	return call.Read(c.Running()[0].Do(call.Request(name, query)), nil)
}

// TryMirror returns the outcome of a command, which may have obstacles.
func (c *Cluster) TryMirror(cmd mirrors.Command) (o mirrors.Outcome, err error) {
	c.t.Helper()
	return AskFirst(c, mirrors.CommandCall, MirrorName, cmd)
}

// Mirror repeats a command until it has no obstacle.
func (c *Cluster) Mirror(cmd mirrors.Command) (o mirrors.Outcome) {
	c.t.Helper()
	c.Await("the mirror command "+string(cmd.Verb)+" succeeds", func() bool {
		var err error
		if o, err = c.TryMirror(cmd); err != nil {
			c.t.Fatalf("mirror %s: %v", cmd.Verb, err)
		}
		if len(o.Obstacles) > 0 {
			c.t.Logf("mirror %s: %v", cmd.Verb, o.Obstacles)
		}
		return len(o.Obstacles) == 0
	})
	return o
}

// AsSource returns the settings of a mirror that copies c.
func (c *Cluster) AsSource() (s mirrors.Settings) {
	for _, n := range c.Brokers {
		s.Source = append(s.Source, n.Addr)
	}
	return s
}

// MirrorStatus returns the status of the mirror and its partitions.
func (c *Cluster) MirrorStatus() mirrors.Mirror {
	c.t.Helper()
	found, err := AskFirst(c, mirrors.StatusCall, MirrorName, mirrors.Query{Detail: mirrors.WithPartitions})
	if err != nil {
		c.t.Fatal(err)
	}
	return found[0]
}

// AwaitMirror waits until the status of a partition satisfies holds, and returns it.
func (c *Cluster) AwaitMirror(what, topic string, partition int, holds func(mirrors.Partition) bool) (p mirrors.Partition) {
	c.t.Helper()
	var m mirrors.Mirror
	defer func() {
		if c.t.Failed() {
			text, _ := json.Marshal(m)
			c.t.Logf("the last status: %s", text)
		}
	}()
	c.Await(fmt.Sprintf("%s-%d %s", topic, partition, what), func() bool {
		m = c.MirrorStatus()
		i := slices.IndexFunc(m.Topics, func(t mirrors.Topic) bool { return t.Name == topic })
		if i < 0 || partition >= len(m.Topics[i].Partitions) {
			return false
		}
		p = m.Topics[i].Partitions[partition]
		return holds(p)
	})
	return p
}

// AwaitCopy waits until a partition of c has the same batches as that of the source, which must not be written meanwhile.
func (c *Cluster) AwaitCopy(source *Cluster, topic string, partition int32) {
	c.t.Helper()
	c.AwaitMirror("is copied", topic, int(partition), func(p mirrors.Partition) bool {
		want := source.StoredLog(topic, partition)
		return p.State == mirrors.Copying && p.Offset == want.End && c.StoredLog(topic, partition).equal(want)
	})
}

// FailBackFrom makes c a copy of other again, and waits until it has partition 0 of t.
func (c *Cluster) FailBackFrom(other *Cluster) {
	c.t.Helper()
	c.Mirror(mirrors.Command{Verb: mirrors.Failback, Settings: other.AsSource()})
	c.AwaitCopy(other, "t", 0)
}
