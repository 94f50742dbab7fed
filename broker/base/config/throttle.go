package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// The configs of Kafka's replication throttles (KIP-73).
const (
	LeaderThrottledRate       = "leader.replication.throttled.rate"
	FollowerThrottledRate     = "follower.replication.throttled.rate"
	LeaderThrottledReplicas   = "leader.replication.throttled.replicas"
	FollowerThrottledReplicas = "follower.replication.throttled.replicas"
)

// NoRate is the value of a rate that is not set, or is turned off.
const NoRate = -1

// throttledRate returns the value of a rate, or NoRate if the operator has not set it.
func (b *Broker) throttledRate(name string) int64 {
	if !b.IsSet(name) {
		return NoRate
	}
	return b.num(name)
}

// FollowerRate returns the follower.replication.throttled.rate of another broker, which has the given per-broker
// configs, or NoRate. Config files do not count, because a broker knows only its own.
func (b *Broker) FollowerRate(perBroker map[string]string) int64 {
	for _, layer := range []map[string]string{perBroker, b.clusterDefault} {
		if text, set := layer[FollowerThrottledRate]; set {
			if rate, err := b.Table().BrokerOption(FollowerThrottledRate).Parse(text); err == nil {
				return rate.(int64)
			}
		}
	}
	return NoRate
}

// ReplicaSet is a parsed list of throttled replicas. A nil *ReplicaSet is empty.
type ReplicaSet struct {
	all    bool
	listed map[[2]int32]bool // by partition and broker
}

func newReplicaSet(items []string) *ReplicaSet {
	if len(items) == 0 {
		return nil
	}
	s := &ReplicaSet{all: items[0] == "*", listed: map[[2]int32]bool{}}
	for _, item := range items {
		var r [2]int32
		if _, err := fmt.Sscanf(item, "%d:%d", &r[0], &r[1]); err == nil {
			s.listed[r] = true
		}
	}
	return s
}

// Contains reports whether the replica of a partition on a broker is in the set.
func (s *ReplicaSet) Contains(partition, broker int32) bool {
	return s != nil && (s.all || s.listed[[2]int32{partition, broker}])
}

// WithoutPartitions returns a list of throttled replicas without the entries of some partitions. It keeps "*".
func WithoutPartitions(list string, partitions map[int32]bool) string {
	kept := slices.DeleteFunc(strings.Split(list, ","), func(item string) bool {
		text, _, _ := strings.Cut(strings.TrimSpace(item), ":")
		partition, err := strconv.ParseInt(text, 10, 32)
		return err == nil && partitions[int32(partition)]
	})
	return strings.TrimSpace(strings.Join(kept, ","))
}
