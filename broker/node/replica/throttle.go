package replica

import (
	"slices"
	"strconv"
	"sync"

	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/replication"
	"millrace/replication/election"
)

// throttles derives the limits on catching up from the metadata. Leaders enforce all of them: a follower that delayed
// its frames would also delay those of its in-sync replicas. So a follower's rate is divided equally among the leaders
// that have throttled records for it.
type throttles struct {
	cluster *clusterView

	mu      sync.Mutex
	topics  *TopicSet        // those that can have throttled followers
	leaders map[receiver]int // in topics; filled on demand
}

func newThrottles(cluster *clusterView) *throttles {
	return &throttles{cluster: cluster, topics: NewTopicSet(func(t *meta.Topic) bool {
		return t.Config.FollowerThrottled != nil || slices.ContainsFunc(t.Partitions, func(p meta.Partition) bool { return len(p.Adding) > 0 })
	})}
}

// receiver identifies the subscriptions that share one rate of a follower.
type receiver struct {
	broker   int32
	explicit bool // follower.replication.throttled.rate, instead of the default for reassignments
}

// of returns the throttle for a follower that is not in sync, in a partition that this broker leads.
func (ts *throttles) of(id election.PartitionID, follower int32) (replication.Throttle, bool) {
	im := ts.cluster.image.Load()
	t := im.TopicByID(id.Topic)
	if t == nil {
		return replication.Throttle{}, false
	}
	throttle := replication.Throttle{LeaderRate: replication.Unlimited, FollowerRate: replication.Unlimited}
	leaderRate := im.Config.LeaderThrottledRate
	followerRate := im.Config.FollowerRate(im.Overrides(meta.Resource{Type: meta.BrokerResource, Name: strconv.Itoa(int(follower))}))
	onLeader := leaderRate != config.NoRate && t.Config.LeaderThrottled.Contains(id.Index, im.NodeID)
	onFollower := followerRate != config.NoRate && t.Config.FollowerThrottled.Contains(id.Index, follower)
	if onLeader {
		throttle.LeaderRate = leaderRate
	}
	if onFollower {
		throttle.FollowerRate = ts.share(im, receiver{follower, true}, followerRate)
	}
	if onLeader || onFollower {
		return throttle, true
	}
	// A partition that cannot be written needs its new replica as soon as possible.
	rate, state := im.Config.ReassignmentRate, t.PartitionState(id.Index)
	if rate == config.NoRate || !slices.Contains(state.Adding, follower) || state.UnderMinISR() {
		return replication.Throttle{}, false
	}
	return replication.Throttle{LeaderRate: rate, FollowerRate: ts.share(im, receiver{follower, false}, rate), BacklogOnly: true}, true
}

// share returns this broker's part of a receiver's rate.
func (ts *throttles) share(im *meta.Image, r receiver, rate int64) int64 {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if ts.topics.Image != im {
		ts.topics.Update(im)
		ts.leaders = map[receiver]int{}
	}
	if ts.leaders[r] == 0 {
		ts.leaders[r] = countLeaders(ts.topics, r)
	}
	return rate / int64(ts.leaders[r])
}

// countLeaders returns the number of brokers, including this one, that have throttled records for r.
func countLeaders(topics *TopicSet, r receiver) int {
	leaders := map[int32]bool{topics.Image.NodeID: true}
	for _, t := range topics.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			throttled := slices.Contains(p.Adding, r.broker)
			if r.explicit {
				throttled = t.Config.FollowerThrottled.Contains(int32(i), r.broker) && slices.Contains(p.Replicas, r.broker)
			}
			if throttled && p.Leader >= 0 && !slices.Contains(p.ISR, r.broker) {
				leaders[p.Leader] = true
			}
		}
	}
	return len(leaders)
}
