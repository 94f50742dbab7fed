package queues

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/admin"
	"millrace/tools/client/display"
)

// otherGroupsTimeout keeps a broker that is down from delaying a description for long.
const otherGroupsTimeout = 2 * time.Second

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
