package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/metrics/condition"
	"millrace/broker/base/naming"
	"millrace/tools/client/display"
)

// namedPartitions is the number of partitions that Offline.String names.
const namedPartitions = 3

// Offline lists partitions that have no leader, those of internal topics last.
type Offline []OfflinePartition

// OfflinePartition is a partition without a leader.
type OfflinePartition struct {
	Topic     string
	Partition int32
	Down      []int32 // the replicas whose brokers are not running
}

// FindOffline asks one broker about all topics that the caller may describe. It returns nothing after an error.
func FindOffline(ctx context.Context, broker kmsg.Requestor) (found Offline) {
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, broker)
	if err != nil {
		return nil
	}
	isRunning := func(id int32) bool {
		return slices.ContainsFunc(resp.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == id })
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.Leader < 0 && t.Topic != nil {
				found = append(found, OfflinePartition{*t.Topic, p.Partition, slices.DeleteFunc(p.Replicas, isRunning)})
			}
		}
	}
	slices.SortFunc(found, func(a, b OfflinePartition) int {
		return cmp.Or(compareTopics(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return found
}

// compareTopics puts the internal topics last, because their many partitions would hide the others.
func compareTopics(a, b string) int {
	switch {
	case naming.IsUserTopic(a) == naming.IsUserTopic(b):
		return cmp.Compare(a, b)
	case naming.IsUserTopic(b):
		return 1
	}
	return -1
}

// Affecting returns the partitions of the given topics, and those of the internal topics, on which all groups and transactions depend.
func (o Offline) Affecting(topics ...string) Offline {
	unrelated := func(p OfflinePartition) bool { return !naming.IsInternal(p.Topic) && !slices.Contains(topics, p.Topic) }
	return slices.DeleteFunc(slices.Clone(o), unrelated)
}

// String returns a clause such as "partition orders-2 is offline, because broker 3 is down", or "" if o is empty.
func (o Offline) String() string {
	if len(o) == 0 {
		return ""
	}
	var names, brokers []string
	var down []int32
	for i, p := range o {
		if i < namedPartitions {
			names = append(names, fmt.Sprintf("%s-%d", p.Topic, p.Partition))
		}
		down = append(down, p.Down...)
	}
	if len(o) > namedPartitions {
		names = append(names, display.Plural(len(o)-namedPartitions, "other"))
	}
	slices.Sort(down)
	for _, id := range slices.Compact(down) {
		brokers = append(brokers, fmt.Sprint(id))
	}
	if len(brokers) == 0 {
		return subject("partition", names) + " offline, because no replica can lead, as after the failure of a disk"
	}
	return subject("partition", names) + " offline, because " + subject("broker", brokers) + " down"
}

// subject returns "broker 1 is" or "brokers 1, 2 and 3 are".
func subject(noun string, names []string) string {
	last := len(names) - 1
	if last == 0 {
		return fmt.Sprintf("%s %s is", noun, names[0])
	}
	return fmt.Sprintf("%ss %s and %s are", noun, strings.Join(names[:last], ", "), names[last])
}

// mergeLeaderless returns conditions in which the partitions that have no leader for the same reason share one message.
func mergeLeaderless(conditions condition.List) (merged condition.List) {
	names, places := map[string][]string{}, map[string]int{} // by reason
	for _, c := range conditions {
		name, reason, found := strings.Cut(c.Message, " has no leader: ")
		if c.Kind != condition.NoLeader || !found {
			merged.Add(c)
			continue
		}
		names[reason] = append(names[reason], name)
		if len(names[reason]) == 1 {
			places[reason] = len(merged)
			merged.Add(c)
		} else {
			merged[places[reason]].Message = strings.Join(names[reason], ", ") + " have no leader: " + reason
		}
	}
	return merged
}
