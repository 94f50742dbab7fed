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
	c.deadline = sh.svc.runtime.Timers().Now() + timeout
	q.waiting = append(q.waiting, c)
	if !q.timer.Armed() {
		sh.Arm(&q.timer, timeout)
	}
}

// answer replies to c, unless c has already timed out.
func (q *commitQueue) answer(sh *shard, c *commit) {
	if !c.answered {
		c.finish(sh)
	}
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
	now := sh.svc.runtime.Timers().Now()
	for len(q.waiting) > 0 && q.waiting[0].deadline <= now {
		q.waiting[0].abort(sh, kerr.CoordinatorNotAvailable)
		q.waiting[0] = nil
		q.waiting = q.waiting[1:]
	}
	if len(q.waiting) > 0 {
		sh.Arm(&q.timer, q.waiting[0].deadline-now)
	}
}

// failAll answers every waiting commit with err.
func (q *commitQueue) failAll(sh *shard, err *kerr.Error) {
	for _, c := range q.waiting {
		c.abort(sh, err)
	}
	q.waiting = nil
	sh.Disarm(&q.timer)
}

// abort answers c with err before the outcome of its write is known.
func (c *commit) abort(sh *shard, err *kerr.Error) {
	if !c.answered {
		c.fail(err)
		c.finish(sh)
	}
}

// finish replies to c and then runs the functions that waited for the reply.
func (c *commit) finish(sh *shard) {
	c.answered = true
	sh.AfterUnlock(func() {
		c.reply(c.resp)
		for _, f := range c.afterReply {
			f()
		}
	})
}
