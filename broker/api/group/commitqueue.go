package group

import (
	"millrace/broker/api/coordinator"
	"millrace/net/wait"

	"github.com/twmb/franz-go/pkg/kerr"
)

// commitQueue holds the unanswered offset commits of a shard, oldest first. A commit that is not written within
// offsets.commit.timeout.ms gets COORDINATOR_NOT_AVAILABLE, although it may still take effect. All commits have the
// same timeout, so one timer is enough.
//
// The shard's lock must be held for all functions in this file.
type commitQueue struct {
	waiting wait.List[commit, *commit]
	timer   coordinator.Timer // runs expireCommits, at or before the deadline of the oldest commit
}

// push adds c to the queue and starts its timeout.
func (q *commitQueue) push(sh *shard, c *commit) {
	timeout := ms(sh.svc.opts.Config.CommitTimeoutMs)
	c.deadline = sh.svc.Timers().Now() + timeout
	q.waiting.Push(c)
	if !q.timer.Armed() {
		sh.Arm(&q.timer, timeout)
	}
}

// expireCommits answers the commits that have timed out.
func (sh *shard) expireCommits() {
	q := &sh.commits
	now := sh.svc.Timers().Now()
	for q.waiting.First != nil && q.waiting.First.deadline <= now {
		sh.endCommit(q.waiting.First, kerr.CoordinatorNotAvailable)
	}
	if q.waiting.First != nil {
		sh.Arm(&q.timer, q.waiting.First.deadline-now)
	}
}

// failAll answers every waiting commit with err.
func (q *commitQueue) failAll(sh *shard, err *kerr.Error) {
	for q.waiting.First != nil {
		sh.endCommit(q.waiting.First, err)
	}
	sh.Disarm(&q.timer)
}

// endCommit takes c off the queue and answers it with err, which is nil for a success. It does nothing if c was already
// answered, for example after a timeout. The reply is sent once the shard's lock is released. The functions in
// c.afterReply run after that, and release the OffsetFetch requests that wait for c.
func (sh *shard) endCommit(c *commit, err *kerr.Error) {
	if c.answered {
		return
	}
	if err != nil {
		c.fail(err)
	}
	c.answered = true
	sh.commits.waiting.Remove(c)
	sh.AfterUnlock(func() {
		c.reply(c.resp)
		for _, f := range c.afterReply {
			f()
		}
	})
}
