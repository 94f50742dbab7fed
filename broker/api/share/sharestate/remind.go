package sharestate

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/coordinator"
)

// remindInterval is how often a leader is told of the dead letters that it has to write.
const remindInterval = 2 * time.Second

// reminders holds a shard's share partitions that have archiving records. A new leader cannot know of them unless a member
// fetches, and there may be none.
type reminders struct {
	keys  map[Key]struct{}
	timer coordinator.Timer
}

func (s *State) hasArchiving() bool {
	archiving := func(b Batch) bool { return b.State == Archiving || b.State == ArchivingExpired }
	return slices.ContainsFunc(s.Batches, archiving) ||
		slices.ContainsFunc(s.Levels, func(level State) bool { return slices.ContainsFunc(level.Batches, archiving) })
}

// noteArchiving adds k to the reminders or removes it, after a change of its state.
func (sh *shard) noteArchiving(k Key, p *sharePartition) {
	if !p.hasArchiving() {
		delete(sh.reminders.keys, k)
		return
	}
	sh.reminders.keys[k] = struct{}{}
	if sh.State() == coordinator.Active {
		sh.armReminders()
	}
}

func (sh *shard) armReminders() {
	if r := &sh.reminders; !r.timer.Armed() && len(r.keys) > 0 && sh.svc.opts.Remind != nil {
		sh.Arm(&r.timer, remindInterval)
	}
}

func (sh *shard) remind() {
	if keys := slices.Collect(maps.Keys(sh.reminders.keys)); len(keys) > 0 {
		sh.AfterUnlock(func() { sh.svc.opts.Remind(keys) })
	}
	sh.armReminders()
}

// Remind asks the leaders of share partitions to load them, with a ShareFetch between brokers. It makes one attempt.
func (c *Client) Remind(keys []Key) {
	c.callLeaders(keys, func() {}, func(req *kmsg.ShareFetchRequest, k Key) {
		req.Topics = append(req.Topics, kmsg.ShareFetchRequestTopic{
			TopicID: k.TopicID, Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: k.Partition}},
		})
	})
}

// invalidateWait bounds the time for which a leader that does not answer delays a change of a group's offsets.
const invalidateWait = time.Second

// Invalidate tells the leaders of share partitions that the stored state was replaced or deleted. It names the partitions in the
// ForgottenTopicsData of a ShareFetch between brokers, and calls done when all leaders have answered or after invalidateWait. It
// makes one attempt. A leader that misses it finds out with its next write.
func (c *Client) Invalidate(keys []Key, done func()) {
	done = sync.OnceFunc(done)
	late := time.AfterFunc(invalidateWait, done)
	c.callLeaders(keys, func() { late.Stop(); done() }, func(req *kmsg.ShareFetchRequest, k Key) {
		req.ForgottenTopicsData = append(req.ForgottenTopicsData, kmsg.ShareFetchRequestForgottenTopicsData{
			TopicID: k.TopicID, Partitions: []int32{k.Partition},
		})
	})
}

// callLeaders sends requests to the leaders of share partitions, to which add has added each key. It calls done when all have ended.
func (c *Client) callLeaders(keys []Key, done func(), add func(*kmsg.ShareFetchRequest, Key)) {
	type destination struct {
		leader int32
		group  string
	}
	led := map[destination][]Key{}
	for _, k := range keys {
		topic, _ := c.opts.Topics.TopicName(k.TopicID)
		if leader, ok := c.opts.Topics.Leader(topic, k.Partition, c.opts.Listener); ok {
			d := destination{leader.ID, k.Group}
			led[d] = append(led[d], k)
		}
	}
	calls := coordinator.NewCountdown(done)
	defer calls.Release()
	for d, all := range led {
		for some := range slices.Chunk(all, maxOperationsPerRequest) {
			req := &kmsg.ShareFetchRequest{Version: 2, GroupID: &d.group}
			for _, k := range some {
				add(req, k)
			}
			calls.Add()
			c.opts.Caller.Call(d.leader, req, func(kmsg.Response, error) { calls.Release() })
		}
	}
}
