package server

import (
	"maps"
	"sync"
	"sync/atomic"

	"millrace/net/fair"
)

// This file keeps one user from taking all memory for requests or responses. An account counts what a user holds, and usage
// has the rules that decide from those counts whether the user may take more. inputbudget.go and outputbudget.go apply the
// rules.

// account is the memory that one user holds on all of its connections. The amounts are atomic counters, because every
// request changes them on its event loop, where a fair.Limit would need a lock that all loops share.
type account struct {
	user           fair.User
	inputBytes     atomic.Int64 // bytes of unanswered requests and partial frames
	heldInputBytes atomic.Int64 // bytes that were read before a connection paused, and wait to be processed
	outputBytes    atomic.Int64 // bytes of unsent responses
	socketBytes    atomic.Int64 // bytes in the kernel's socket buffers, as last measured
	pausedConns    atomic.Int64 // connections paused for request memory
	connCount      int          // guarded by accounts.mu
}

// requestMemory returns the account's part of Server.inputBytes.
func (a *account) requestMemory() int64 { return a.inputBytes.Load() + a.heldInputBytes.Load() }

// accounts holds the account of each user. Its lock is taken when a connection begins, logs in or closes.
type accounts struct {
	mu     sync.Mutex
	byUser map[fair.User]*account
}

// join returns the account of u, for one more connection.
func (s *accounts) join(u fair.User) *account {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.byUser[u]
	if a == nil {
		if s.byUser == nil {
			s.byUser = map[fair.User]*account{}
		}
		a = &account{user: u}
		s.byUser[u] = a
	}
	a.connCount++
	return a
}

// leave undoes join. a may be nil.
func (s *accounts) leave(a *account) {
	if a == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	a.connCount--
}

// prune forgets the accounts that are not in use. An account outlives its connections while their requests hold memory,
// or a user could get a new share by reconnecting.
func (s *accounts) prune() {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.byUser, func(_ fair.User, a *account) bool {
		return a.connCount == 0 && a.requestMemory() == 0 && a.outputBytes.Load() == 0
	})
}

// largest applies measure to each account, and returns the user with the highest result, and that result.
func (s *accounts) largest(measure func(*account) int64) (u fair.User, bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range s.byUser {
		if n := measure(a); n > bytes {
			u, bytes = a.user, n
		}
	}
	return u, bytes
}

// bindAccount points c to the account of its current user, which changes when c logs in. c must have no partial frame and
// no input that waits to be processed. Requests that have begun stay charged to the account under which they began.
func (l *loop) bindAccount(c *Conn) {
	old, principal := c.account.Load(), c.principal.Load()
	if old != nil && principal == c.accountPrincipal {
		return // c's account was chosen for this principal
	}
	// One charge does move to the new account: the small one for each Request whose response waits in c's queue
	// (chargeBacklog). Take it off the old account here. The next flush of c's output puts it on the new one.
	c.unchargeBacklog()
	c.accountPrincipal = principal
	c.account.Store(l.s.accounts.join(c.User()))
	l.s.accounts.leave(old)
}

// usage is how much of a budget is in use. Request memory and response memory each have a budget, and are divided among
// users by the same rules.
//
// Above the budget there is a reserve of the same size. A user's share is a fixed fraction of the memory, in budget and
// reserve together, that the other users do not hold.
//
//   - While the total is below the budget, any user may begin more work. A lone user can therefore use the whole budget.
//   - The reserve serves the users who hold little, and work that has already begun.
//   - No user may hold more than its share. So the total is bounded, and some memory is always left for the next user.
type usage struct {
	budget, total int64 // in bytes; total is what all users hold
}

// free returns what is left of the budget and the reserve.
func (u usage) free() int64 { return 2*u.budget - u.total }

// admits reports whether a user who holds own bytes may begin more work. Once the budget is used up, the user must hold
// less than a quarter of what is free.
func (u usage) admits(own int64) bool { return u.total < u.budget || own < u.free()/4 }

// readmits reports whether a paused connection may resume. Its thresholds are lower than those of admits, so that the
// connection does not resume and pause again with every response.
func (u usage) readmits(own int64) bool { return u.total < u.budget/4*3 || own < u.free()/8 }

// share is the most that one user may hold, in sixteenths of the memory that the other users do not hold.
type share int64

const (
	frameShare   share = 12 // for frames in progress and held input
	controlShare share = 13 // for small control requests, which must pass while the same user's producers wait
	outputShare  share = 14 // for unsent responses
)

// exceeds reports whether a user who holds own bytes of the total has more than share s. What the other users leave is
// u.free()+own. For example, with a budget and a reserve of 256 MiB each and 192 MiB held by other users, frameShare is
// 12/16 of 320 MiB.
func (u usage) exceeds(own int64, s share) bool { return own > (u.free()+own)/16*int64(s) }

func (s *Server) inputUsage() usage {
	return usage{budget: s.o.MaxInputBytes, total: s.inputBytes.Load()}
}

func (s *Server) outputUsage() usage {
	return usage{budget: s.o.MaxOutputBytes, total: s.outputBytes.Load()}
}
