package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/extension/counts"
	"millrace/broker/base/extension/lagtime"
	"millrace/broker/base/naming"
	"millrace/net/wire"
	"millrace/tools/client/display"
)

// Group describes a group of any type.
type Group struct {
	Group       string           `json:"group"`
	Type        string           `json:"type"`
	State       string           `json:"state"`
	Coordinator int32            `json:"coordinator"`
	Lag         display.Optional `json:"lag"`
	Delayed     int64            `json:"delayed,omitzero"`            // messages of its topics that are not due yet, and are no part of Lag
	Timing      *Timing          `json:"timing,omitempty"`            // set only by AddTiming; nil while unknown
	BeyondEnd   int              `json:"offsets_beyond_end,omitzero"` // partitions whose offset is beyond the log end; they have no lag
	Members     []GroupMember    `json:"members"`
	Partitions  []GroupPartition `json:"partitions"` // set only by Find
	Err         error            `json:"-"`          // why the description is incomplete

	subscribed kadm.TopicsSet // also has the partitions that are assigned or have a position
	positions  map[string]map[int32]position
	unread     map[counts.Question]display.Optional // the lag where a share group has no start offset yet
	topics     map[string]*topicOffsets             // the existing topics of all groups that were described together
}

// GroupMember is a member of a group.
type GroupMember struct {
	ID       string         `json:"id"`
	Client   string         `json:"client_id"`
	Host     string         `json:"host"`
	Assigned kadm.TopicsSet `json:"-"`

	topics []string // its subscription
}

// GroupPartition is the progress of a group in one partition.
type GroupPartition struct {
	Topic     string           `json:"topic"`
	Partition int32            `json:"partition"`
	Committed display.Optional `json:"committed_offset"` // the start offset of a share group
	End       display.Optional `json:"end_offset"`
	Timing    *Timing          `json:"timing,omitempty"`
	Stuck     *lagtime.Stuck   `json:"stuck,omitempty"`
	Lag       display.Optional `json:"lag"`
	Delayed   int64            `json:"delayed,omitzero"`
	Members   []string         `json:"members,omitempty"` // at most one, except in a share group
}

// Topics returns the topics that the group reads or has offsets for, sorted.
func (g *Group) Topics() []string {
	topics := []string{}
	for name := range g.subscribed {
		if g.Err == nil && (g.topics[name] != nil || g.HasOffsets(name)) {
			topics = append(topics, name)
		}
	}
	slices.Sort(topics)
	return topics
}

// BeyondEndWarning returns a warning if the group has offsets beyond the log end, or else "".
func (g *Group) BeyondEndWarning() string {
	if g.BeyondEnd == 0 {
		return ""
	}
	return fmt.Sprintf("Group %.300s has %s beyond the end of the log, as after a restore or an unclean election, so it may skip new records. "+
		"Stop its consumers, and seek to the first record that they have not processed.", display.Visible(g.Group), display.Plural(g.BeyondEnd, "offset"))
}

// RedriveNote explains a group that stores the progress of a redrive. It is empty for other groups.
func (g *Group) RedriveNote() string {
	topic, ok := strings.CutPrefix(g.Group, naming.RedrivePrefix)
	if !ok {
		return ""
	}
	return fmt.Sprintf("This group is part of the dead-letter topic %.300s, and stores which dead letters are finished. "+
		"Use `millrace queue redrive` or `millrace queue discard`.", display.Visible(topic))
}

// HasOffsets reports whether the group has an offset in any partition of a topic.
func (g *Group) HasOffsets(topic string) bool { return len(g.positions[topic]) > 0 }

// Lookup returns a partition whose offsets are unknown if the group does not have it.
func (g *Group) Lookup(topic string, partition int32) GroupPartition {
	if _, reads := g.subscribed[topic]; !reads || g.Err != nil {
		return GroupPartition{Committed: display.None, End: display.None, Lag: display.None}
	}
	return g.partition(topic, partition)
}

// FindGroup returns a group with its lag in each partition. If the coordinator does not know the group, it returns an empty one.
func FindGroup(ctx context.Context, client *kgo.Client, name string) (g *Group, exists bool, err error) {
	groups, err := DescribeGroups(ctx, client, name)
	if g, exists = groups[name]; !exists {
		g = &Group{Group: name}
	}
	g.listPartitions()
	return g, exists, cmp.Or(err, g.Err)
}

// ShortID returns a group ID in a form that fits in a URL and in JSON. Only an unusual ID is changed.
func ShortID(group string) string { return wire.Identifier(group) }

// Label tells members with one client ID apart, as in "c2c344f1 at 10.0.0.7 (rdkafka)". It begins with the end of the member ID.
func (m GroupMember) Label() string {
	id := []rune(m.ID)
	return fmt.Sprintf("%s at %s (%s)", string(id[max(len(id)-8, 0):]), strings.TrimPrefix(m.Host, "/"), cmp.Or(m.Client, "no client ID"))
}

// Group is FindGroup with retries.
func (c *Client) Group(ctx context.Context, name string) (g *Group, exists bool, err error) {
	err = c.atCoordinator(ctx, func(client *kgo.Client) (err error) {
		g, exists, err = FindGroup(ctx, client, name)
		return err
	})
	if err != nil {
		return g, false, fmt.Errorf("describe group %s: %w", name, err)
	}
	return g, exists, nil
}

// DeleteGroup deletes a group without members, with its offsets.
func (c *Client) DeleteGroup(ctx context.Context, name string) error {
	err := c.atCoordinator(ctx, func(client *kgo.Client) error {
		responses, err := kadm.NewClient(client).DeleteGroups(ctx, name)
		return cmp.Or(err, WithMessage(responses[name].Err, responses[name].ErrMessage))
	})
	if err != nil {
		return fmt.Errorf("delete group %s: %w", name, err)
	}
	return nil
}
