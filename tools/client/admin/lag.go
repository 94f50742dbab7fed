package admin

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/extension/counts"
	"millrace/tools/client/display"
)

// position is a group's committed offset in one partition, or a share group's start offset.
type position struct {
	offset int64
	lag    display.Optional // known only for a share group, whose records above the start offset may be finished
}

// DescribeGroups returns those of the named groups that exist. A group that could not be read has an error, and does not affect
// the others. It lists no partitions, because a subscription of a few bytes can cover very many.
func DescribeGroups(ctx context.Context, client *kgo.Client, names ...string) (map[string]*Group, error) {
	groups, err := readGroups(ctx, client, names, true)
	if err != nil {
		return nil, err
	}
	topics, err := readTopics(ctx, client, groups)
	if err != nil {
		return nil, err
	}
	for _, g := range groups {
		g.topics = topics
		if g.Err == nil {
			g.addLag()
		}
	}
	return groups, nil
}

// readGroups returns groups with their members. With an error, it returns those that it has read.
func readGroups(ctx context.Context, client *kgo.Client, names []string, withPositions bool) (map[string]*Group, error) {
	versions, err := Versions(ctx, client)
	if err != nil {
		return nil, err
	}
	all := map[string]*Group{}
	return all, askInParts(names, itself, func(some []string) error {
		groups, err := describeByType(ctx, client, versions, some)
		if err == nil && withPositions {
			err = addPositions(ctx, client, groups)
		}
		for _, g := range groups {
			if len(some) > 1 && tooLarge(g.Err) {
				return g.Err
			}
		}
		if err == nil {
			maps.Copy(all, groups)
		}
		return err
	}, func(name string, err error) { all[name] = newGroup(name, "", -1, err) })
}

func addPositions(ctx context.Context, client *kgo.Client, groups map[string]*Group) error {
	var committing, sharing []string
	for name, g := range groups {
		switch {
		case g.Err != nil:
		case g.Type == ShareGroup:
			sharing = append(sharing, name)
		default:
			committing = append(committing, name)
		}
	}
	for name, r := range kadm.NewClient(client).FetchManyOffsets(ctx, committing...) {
		g := groups[name]
		g.Err = r.Err
		r.Fetched.Each(func(o kadm.OffsetResponse) { g.addPosition(o.Topic, o.Partition, position{o.At, display.None}, o.Err) })
	}
	return addStartOffsets(ctx, client, groups, sharing)
}

func (g *Group) addPosition(topic string, partition int32, p position, err error) {
	g.Err = cmp.Or(g.Err, err)
	if err != nil || p.offset < 0 {
		return
	}
	if g.positions[topic] == nil {
		g.positions[topic] = map[int32]position{}
	}
	g.positions[topic][partition] = p
	g.subscribed.Add(topic, partition)
}

func addStartOffsets(ctx context.Context, client *kgo.Client, groups map[string]*Group, names []string) error {
	if len(names) == 0 {
		return nil
	}
	described, err := kadm.NewClient(client).DescribeShareGroupOffsets(ctx, names...)
	for name, d := range described {
		g := groups[name]
		g.Err = d.Err
		d.Offsets.Each(func(o kadm.ShareOffset) {
			g.addPosition(o.Topic, o.Partition, position{o.StartOffset, display.Optional(o.Lag)}, o.Err)
			if o.Err == nil && o.StartOffset < 0 {
				// The group has state for the partition, but has not fetched from it yet. A new queue is like that.
				g.unread[counts.Question{Topic: o.Topic, Partition: o.Partition, ShareGroup: g.Group}] = display.None
				g.subscribed.Add(o.Topic, o.Partition)
			}
		})
	}
	return err
}

// addLag sets the total lag, which is unknown if that of any partition of an existing topic is.
func (g *Group) addLag() {
	g.Lag = 0
	for topic := range g.subscribed {
		g.Lag = sum(g.Lag, g.TopicLag(topic))
		if t := g.topics[topic]; t != nil {
			g.Delayed += t.allDelayed
			for partition, at := range g.positions[topic] { // read before the ends, so a consumer's progress cannot pass them
				if end, listed := t.ends[partition]; listed && end.Err == nil && at.offset > end.Offset {
					g.BeyondEnd++
				}
			}
		}
	}
}

// TopicLag returns the group's lag in one topic. Its time does not depend on the partitions that the group has no part in.
func (g *Group) TopicLag(topic string) display.Optional {
	t := g.topics[topic]
	if t == nil {
		return 0
	}
	total := t.retained
	for partition := range g.subscribed[topic] {
		if total == display.None || !t.has(partition) {
			continue
		}
		lag := g.partition(topic, partition).Lag
		if lag == display.None {
			return display.None
		}
		total += lag - t.lag(partition, 0)
	}
	return total
}

func sum(a, b display.Optional) display.Optional {
	if a == display.None || b == display.None {
		return display.None
	}
	return a + b
}

// listPartitions sets Partitions. An assignment is whatever a member has sent, so only existing partitions are taken from it.
func (g *Group) listPartitions() {
	for _, topic := range g.Topics() {
		partitions := slices.Collect(maps.Keys(g.positions[topic]))
		if t := g.topics[topic]; t != nil {
			partitions = slices.AppendSeq(slices.AppendSeq(partitions, maps.Keys(g.subscribed[topic])), maps.Keys(t.ends))
			partitions = slices.DeleteFunc(partitions, func(p int32) bool {
				_, positioned := g.positions[topic][p]
				return !t.has(p) && !positioned
			})
		}
		slices.Sort(partitions)
		for _, partition := range slices.Compact(partitions) {
			p := g.partition(topic, partition)
			for _, m := range g.Members {
				if m.Assigned.Lookup(topic, partition) {
					p.Members = append(p.Members, m.ID)
				}
			}
			g.Partitions = append(g.Partitions, p)
		}
	}
}

// partition leaves Members empty.
func (g *Group) partition(topic string, partition int32) GroupPartition {
	p := GroupPartition{Topic: topic, Partition: partition, Committed: display.None, End: display.None, Lag: display.None}
	at, ok := g.positions[topic][partition]
	if ok {
		p.Committed = display.Optional(at.offset)
	}
	t := g.topics[topic]
	if t == nil {
		return p
	}
	if p.Lag = t.lag(partition, at.offset); p.Lag == display.None {
		return p
	}
	p.End, p.Delayed = display.Optional(t.ends[partition].Offset), t.delayed[partition]
	if ok && at.lag >= 0 {
		p.Lag = min(p.Lag, at.lag)
	}
	if lag, unread := g.unread[counts.Question{Topic: topic, Partition: partition, ShareGroup: g.Group}]; unread && lag >= 0 {
		p.Lag = min(p.Lag, lag)
	}
	return p
}
