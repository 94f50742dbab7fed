package admin

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/extension/counts"
	"millrace/broker/base/naming"
	"millrace/tools/client/display"
)

// The types of groups, as ListGroups names them.
const (
	ClassicGroup  = "classic"
	ConsumerGroup = "consumer"
	ShareGroup    = "share"
	StreamsGroup  = "streams"
)

// groupTypes has the request that describes each type of group. A coordinator answers it with GROUP_ID_NOT_FOUND for a
// group of another type.
var groupTypes = []struct {
	name     string
	key      kmsg.Key
	describe func(context.Context, *kgo.Client, []string) ([]*Group, error)
}{
	{ClassicGroup, kmsg.DescribeGroups, describeClassicGroups},
	{ConsumerGroup, kmsg.ConsumerGroupDescribe, describeConsumerGroups},
	{ShareGroup, kmsg.ShareGroupDescribe, describeShareGroups},
	{StreamsGroup, kmsg.StreamsGroupDescribe, describeStreamsGroups},
}

// describeByType returns those of the named groups that exist, with their members. It tries each type in turn, because
// ListGroups, which tells the types, needs an answer from every broker.
func describeByType(ctx context.Context, client *kgo.Client, versions *kmsg.ApiVersionsResponse, names []string) (map[string]*Group, error) {
	found := map[string]*Group{}
	if len(names) > 1 { // a client may be allowed to list a group, but not to find its coordinator
		for name, c := range kadm.NewClient(client).FindGroupCoordinators(ctx, names...) {
			if errors.Is(c.Err, kerr.GroupAuthorizationFailed) {
				found[name] = newGroup(name, "", -1, c.Err)
			}
		}
	}
	for _, t := range groupTypes {
		names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return found[name] != nil })
		supported := slices.ContainsFunc(versions.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == t.key.Int16() })
		if len(names) == 0 || !supported {
			continue
		}
		groups, err := t.describe(ctx, client, names)
		if err != nil {
			return nil, err
		}
		for _, g := range groups {
			// Older brokers describe an unknown group as dead.
			if g.State != "Dead" && !errors.Is(g.Err, kerr.GroupIDNotFound) && !errors.Is(g.Err, kerr.UnsupportedVersion) {
				slices.SortFunc(g.Members, func(a, b GroupMember) int { return cmp.Compare(a.ID, b.ID) })
				g.Type, found[g.Group] = t.name, g
			}
		}
	}
	return found, nil
}

func newGroup(name, state string, coordinator int32, err error) *Group {
	return &Group{
		Group: name, State: state, Coordinator: coordinator, Lag: display.None, Members: []GroupMember{}, Partitions: []GroupPartition{},
		subscribed: kadm.TopicsSet{}, positions: map[string]map[int32]position{}, unread: map[counts.Question]display.Optional{}, Err: err,
	}
}

// addMember leaves out the names that no topic can have. A member can send any bytes as its subscription or assignment.
func (g *Group) addMember(id, client, host string, topics []string, assigned kadm.TopicsSet) {
	invalid := func(topic string) bool { return naming.ValidateTopicName(topic) != nil }
	maps.DeleteFunc(assigned, func(topic string, _ map[int32]struct{}) bool { return invalid(topic) })
	topics = slices.DeleteFunc(topics, invalid)
	g.Members = append(g.Members, GroupMember{id, client, strings.TrimPrefix(host, "/"), assigned, topics})
	g.subscribed.MergeTopics(topics)
	g.subscribed.Merge(assigned)
}

// askCoordinators calls each with the response of every coordinator. Package kadm would fail all groups for one that the
// client may not describe, and a member can cause that by its choice of topics.
func askCoordinators[Resp kmsg.Response](ctx context.Context, client *kgo.Client, req kmsg.Request, each func(coordinator int32, resp Resp)) error {
	for _, shard := range client.RequestSharded(ctx, req) {
		if shard.Err != nil {
			return shard.Err
		}
		each(shard.Meta.NodeID, shard.Resp.(Resp))
	}
	return nil
}

func describeClassicGroups(ctx context.Context, client *kgo.Client, names []string) (groups []*Group, err error) {
	err = askCoordinators(ctx, client, &kmsg.DescribeGroupsRequest{Groups: names}, func(coordinator int32, resp *kmsg.DescribeGroupsResponse) {
		for _, d := range resp.Groups {
			g := newGroup(d.Group, d.State, coordinator, kerr.ErrorForCode(d.ErrorCode))
			for _, m := range d.Members {
				if d.ProtocolType != "consumer" {
					m.ProtocolMetadata, m.MemberAssignment = nil, nil
				}
				g.addMember(m.MemberID, m.ClientID, m.ClientHost, readMemberTopics(m.ProtocolMetadata, false).Topics(),
					readMemberTopics(m.MemberAssignment, true))
			}
			groups = append(groups, g)
		}
	})
	return groups, err
}

// readMemberTopics reads a subscription or an assignment up to its first error, because some clients send too few fields. Package
// kmsg would first allocate as many items as the member claims, which takes up to 40 times the size of the data.
func readMemberTopics(data []byte, isAssignment bool) kadm.TopicsSet {
	topics, r := kadm.TopicsSet{}, kbin.Reader{Src: data}
	r.Int16() // the version
	for range r.ArrayLen() {
		topic := r.String()
		if !r.Ok() {
			break
		}
		topics.Add(topic)
		if isAssignment {
			for range r.ArrayLen() {
				partition := r.Int32()
				if r.Ok() {
					topics.Add(topic, partition)
				}
			}
		}
	}
	return topics
}

func describeConsumerGroups(ctx context.Context, client *kgo.Client, names []string) (groups []*Group, err error) {
	req := &kmsg.ConsumerGroupDescribeRequest{Groups: names}
	err = askCoordinators(ctx, client, req, func(coordinator int32, resp *kmsg.ConsumerGroupDescribeResponse) {
		for _, d := range resp.Groups {
			g := newGroup(d.Group, d.State, coordinator, kerr.ErrorForCode(d.ErrorCode))
			for _, m := range d.Members {
				assigned := kadm.TopicsSet{}
				for _, t := range m.Assignment.TopicPartitions {
					assigned.Add(t.Topic, t.Partitions...)
				}
				g.addMember(m.MemberID, m.ClientID, m.ClientHost, m.SubscribedTopics, assigned)
			}
			groups = append(groups, g)
		}
	})
	return groups, err
}

func describeShareGroups(ctx context.Context, client *kgo.Client, names []string) (groups []*Group, err error) {
	req := &kmsg.ShareGroupDescribeRequest{GroupIDs: names}
	err = askCoordinators(ctx, client, req, func(coordinator int32, resp *kmsg.ShareGroupDescribeResponse) {
		for _, d := range resp.Groups {
			g := newGroup(d.GroupID, d.GroupState, coordinator, kerr.ErrorForCode(d.ErrorCode))
			for _, m := range d.Members {
				assigned := kadm.TopicsSet{}
				for _, t := range m.Assignment.TopicPartitions {
					assigned.Add(t.Topic, t.Partitions...)
				}
				g.addMember(m.MemberID, m.ClientID, m.ClientHost, m.SubscribedTopicNames, assigned)
			}
			groups = append(groups, g)
		}
	})
	return groups, err
}

// describeStreamsGroups finds the coordinators itself, because franz-go does not route this request.
func describeStreamsGroups(ctx context.Context, client *kgo.Client, names []string) (groups []*Group, err error) {
	byCoordinator := map[int32][]string{}
	for name, c := range kadm.NewClient(client).FindGroupCoordinators(ctx, names...) {
		if c.Err != nil {
			return nil, c.Err
		}
		byCoordinator[c.NodeID] = append(byCoordinator[c.NodeID], name)
	}
	for coordinator, names := range byCoordinator {
		resp, err := (&kmsg.StreamsGroupDescribeRequest{Groups: names}).RequestWith(ctx, client.Broker(int(coordinator)))
		if err != nil {
			return nil, err
		}
		for _, d := range resp.Groups {
			g := newGroup(d.Group, d.State, coordinator, kerr.ErrorForCode(d.ErrorCode))
			for _, m := range d.Members {
				g.addMember(m.MemberID, m.ClientID, m.ClientHost, nil, inputPartitions(d.Topology, m.Assignment.ActiveTasks))
			}
			groups = append(groups, g)
		}
	}
	return groups, nil
}

// inputPartitions returns the partitions that tasks read. topology may be nil.
func inputPartitions(topology *kmsg.StreamsGroupDescribeResponseGroupTopology, tasks []kmsg.TaskIDs) (read kadm.TopicsSet) {
	if topology == nil {
		return nil
	}
	for _, sub := range topology.Subtopologies {
		for _, task := range tasks {
			if task.SubtopologyID != sub.SubtopologyID {
				continue
			}
			for _, topic := range sub.SourceTopics {
				read.Add(topic, task.Partitions...)
			}
			for _, t := range sub.RepartitionSourceTopics {
				read.Add(t.Topic, task.Partitions...)
			}
		}
	}
	return read
}
