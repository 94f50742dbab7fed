package queues

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/extension/workers"
	"millrace/tools/client/admin"
	"millrace/tools/client/display"
	"millrace/tools/client/records"
)

// otherGroupsTimeout keeps a broker that is down from delaying a description for long.
const otherGroupsTimeout = 2 * time.Second

// Worker is a workers.Worker as it is shown. Only ID, Client and Host are known of a member of the queue's group that no leader lists.
type Worker struct {
	workers.Identity
	Held       display.Optional `json:"held"`
	LastSeenMs display.Optional `json:"last_seen_ms"`
}

// askForWorkers merges the lists of the queue's leaders. With an error, it still returns those that it has got.
func askForWorkers(ctx context.Context, client *kgo.Client, queue string) (workers.List, error) {
	topic, err := records.LookUp(ctx, client, queue, 0)
	if err != nil {
		return workers.List{}, err
	}
	lists, errs := admin.AskEach(slices.Collect(maps.Keys(partitionsByLeader(&topic))), func(leader int32) (workers.List, error) {
		if leader == noLeader { // such a partition has no locks
			return workers.List{}, nil
		}
		list, err := workers.Call.Ask(ctx, client.Broker(int(leader)), queue, struct{}{})
		if err != nil {
			err = fmt.Errorf("broker %d is down, busy or of an older version: %w", leader, err)
		}
		return list, err
	})
	return workers.Merge(lists...), cmp.Or(errs...)
}

// setWorkers lists the workers that the leaders know, and then the other members. Those have not fetched lately, or only from a
// leader that has not answered.
func (q *Queue) setWorkers(known workers.List, members []admin.GroupMember) {
	listed := map[string]bool{}
	for _, w := range known.Workers {
		q.Workers, listed[w.ID] = append(q.Workers, Worker{w.Identity, display.Optional(w.Held), display.Optional(w.LastSeenMs)}), true
	}
	for _, m := range members {
		if !listed[m.ID] {
			q.Workers = append(q.Workers, Worker{workers.Identity{ID: m.ID, Client: m.Client, Host: m.Host}, display.None, display.None})
		}
	}
	q.WorkersTruncated = known.Truncated || len(q.Workers) > workers.MaxListed
	q.Workers = q.Workers[:min(len(q.Workers), workers.MaxListed)]
}

// checkLocks warns of workers that hold jobs for too long.
func (q *Queue) checkLocks(jobs Jobs) {
	if jobs.Err == nil && jobs.LockExpiryRate > 0 {
		q.warn("queue alter "+q.Name+" --lock DURATION", "Locks have expired in the last half minute, so jobs may run twice. A worker has died or is too slow. "+
			"For slow jobs, give share consumers max.poll.records=1, and in Java also share.acquire.mode=record_limit, or use a longer lock.")
	}
}

// checkOtherGroups warns of share groups whose members look like workers but finish no job. It is silent about the groups that it
// cannot see.
func (q *Queue) checkOtherGroups(ctx context.Context, client *kgo.Client, p *parts) {
	ctx, cancel := context.WithTimeout(ctx, otherGroupsTimeout)
	defer cancel()
	listed := p.topic.list(consumedConfig)
	others := slices.DeleteFunc(admin.ActiveShareGroups(ctx, client, p.name), func(name string) bool { return slices.Contains(listed, name) })
	if len(others) > 0 {
		name := display.ShellWord(admin.ShortID(others[0]))
		q.warn("group describe "+name, "Share group %s reads the topic, but finishes no job of the queue. Workers need group.id=%s.", name, p.name)
	}
}
