package controller

import (
	"time"

	"millrace/net/wait"
)

// defaultStallTimeout is many times what the largest decision takes.
const defaultStallTimeout = 15 * time.Second

// Stalled reports whether a decision has been computing for so long that brokers are not fenced in time. The quorum
// notices a stalled disk itself.
func (c *Controller) Stalled() bool { return c.stalls.Load() > 0 }

// watchStall hands the controller's role to another voter if stop is not called in time, and again if the role returns.
func (c *Controller) watchStall(what string) (stop func()) {
	done := make(chan struct{})
	timer := time.AfterFunc(c.opts.StallTimeout, func() {
		c.stalls.Add(1)
		defer c.stalls.Add(-1)
		c.log.Error("a decision of the controller does not end; another voter takes over, if there is one",
			"change", what, "after", c.opts.StallTimeout)
		for {
			if c.active() && !isOnlyVoter(c.store.Image()) {
				c.store.Quorum().Resign()
			}
			if !wait.Sleep(done, time.Second) {
				return
			}
		}
	})
	return func() {
		timer.Stop()
		close(done)
	}
}
