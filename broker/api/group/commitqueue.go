package group

import (
	"millrace/broker/api/coordinator"

	"github.com/twmb/franz-go/pkg/kerr"
)

// commitQueue holds the unanswered commits of a shard, oldest first. A commit that is not written within
// offsets.commit.timeout.ms gets COORDINATOR_NOT_AVAILABLE, although it may still take effect. All commits have the
// same timeout, so one timer is enough.
type commitQueue struct {
	waiting []*commit
	timer   coordinator.Timer
}

func (q *commitQueue) push(sh *shard, c *commit) {
	timeout := ms(sh.svc.opts.Config.CommitTimeoutMs)
	c.deadline = sh.svc.Timers().Now() + timeout
	q.waiting = append(q.waiting, c)
	if !q.timer.Armed() {
		sh.Arm(&q.timer, timeout)
	}
}

// endCommit replies to c, unless c has already timed out. err may be nil.
func (sh *shard) endCommit(c *commit, err *kerr.Error) {
	c.finish(sh, err)
	q := &sh.commits
	for len(q.waiting) > 0 && q.waiting[0].answered {
		q.waiting[0] = nil
		q.waiting = q.waiting[1:]
	}
	if len(q.waiting) == 0 {
		q.waiting = nil
	}
}

// expireCommits answers the commits that have timed out.
func (sh *shard) expireCommits() {
	q := &sh.commits
	now := sh.svc.Timers().Now()
	for len(q.waiting) > 0 && q.waiting[0].deadline <= now {
		sh.endCommit(q.waiting[0], kerr.CoordinatorNotAvailable)
	}
	if len(q.waiting) > 0 {
		sh.Arm(&q.timer, q.waiting[0].deadline-now)
	}
}

// failAll answers every waiting commit with err.
func (q *commitQueue) failAll(sh *shard, err *kerr.Error) {
	for _, c := range q.waiting {
		c.finish(sh, err)
	}
	q.waiting = nil
	sh.Disarm(&q.timer)
}

// finish replies to c, unless it has a reply, and then runs the functions that waited for the reply. err may be nil.
func (c *commit) finish(sh *shard, err *kerr.Error) {
	if c.answered {
		return
	}
	if err != nil {
		c.fail(err)
	}
	c.answered = true
	sh.AfterUnlock(func() {
		c.reply(c.resp)
		for _, f := range c.afterReply {
			f()
		}
	})
}
