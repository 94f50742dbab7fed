package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/server"
)

// In a classic group, a JoinGroup or SyncGroup often cannot be answered until other members have sent theirs. Such a
// request is parked: it is stored in its member, at most one of each kind, and answered later. joinDisconnected and
// syncDisconnected take the shard's lock. The callers of all other methods must hold it.

// parked is a JoinGroup that waits for the rebalance, or a SyncGroup that waits for the leader's assignment.
type parked[Response any] struct {
	client       server.Client
	resp         *Response
	reply        func(*Response)
	stopWatching func() bool // cancels the callback for the closing of the client's connection; set by parkJoin and parkSync
}

type (
	parkedJoin = parked[kmsg.JoinGroupResponse]
	parkedSync = parked[kmsg.SyncGroupResponse]
)

// send arranges for p.resp to be sent as soon as the shard's lock is released.
func (p *parked[Response]) send(sh *shard) { sh.AfterUnlock(func() { p.reply(p.resp) }) }

// parkJoin makes a JoinGroup wait for the rebalance. It first answers any earlier JoinGroup of the member, which this
// one supersedes.
func (g *classicGroup) parkJoin(m *member, j *parkedJoin) {
	g.answerJoinError(m, kerr.RebalanceInProgress)
	m.join = j
	g.awaitingJoin++
	g.resetSession(m)
	// afterDisconnect runs the function once the client's connection closes, and returns a function that cancels this.
	j.stopWatching = g.sh.svc.afterDisconnect(j.client, func() { g.joinDisconnected(m, j) })
}

// joinDisconnected is called when the connection of a waiting JoinGroup closes. The member no longer counts as joined, and
// has one session timeout to rejoin. (Kafka keeps such a member until one session timeout after the rebalance.)
func (g *classicGroup) joinDisconnected(m *member, j *parkedJoin) {
	g.sh.Lock()
	defer g.sh.Unlock()
	if m.join != j || g.members[m.id] != m {
		return // the request has been answered, or the member removed, in the meantime
	}
	g.answerJoinError(m, kerr.RebalanceInProgress) // nobody receives the answer, but every request must get its reply
	// A new member cannot come back if its client knows neither its member ID nor an instance ID. Remove it at once.
	cannotRejoin := m.isNew && m.idUnknownToClient && m.instance == nil
	if cannotRejoin {
		g.removeAndRebalance(m)
		return
	}
	m.isNew = false // its first JoinGroup has been answered
	g.resetSession(m)
}

// answerJoin answers the member's waiting JoinGroup, if there is one, and restarts its session timeout. fill sets the
// fields of the response.
func (g *classicGroup) answerJoin(m *member, fill func(*kmsg.JoinGroupResponse)) {
	j := m.join
	if j == nil {
		return
	}
	m.join = nil
	g.awaitingJoin--
	j.stopWatching()
	g.resetSession(m)
	fill(j.resp)
	j.send(g.sh)
}

func (g *classicGroup) answerJoinError(m *member, err *kerr.Error) {
	g.answerJoin(m, func(r *kmsg.JoinGroupResponse) {
		r.ErrorCode, r.MemberID = err.Code, m.id
		if err == kerr.UnknownMemberID {
			r.MemberID = "" // tells the client to join as a new member
		}
	})
}

// parkSync makes a SyncGroup wait for the assignment. It first answers any earlier SyncGroup of the member.
func (g *classicGroup) parkSync(m *member, s *parkedSync) {
	g.answerSyncError(m, kerr.RebalanceInProgress)
	m.sync = s
	s.stopWatching = g.sh.svc.afterDisconnect(s.client, func() { g.syncDisconnected(m, s) })
}

// syncDisconnected is called when the connection of a waiting SyncGroup closes. The member's session timeout, which did
// not apply during the wait, starts again.
func (g *classicGroup) syncDisconnected(m *member, s *parkedSync) {
	g.sh.Lock()
	defer g.sh.Unlock()
	stillParked := m.sync == s && g.members[m.id] == m
	if stillParked {
		g.answerSyncError(m, kerr.RebalanceInProgress)
	}
}

// answerSync is like answerJoin, for a waiting SyncGroup.
func (g *classicGroup) answerSync(m *member, fill func(*kmsg.SyncGroupResponse)) {
	s := m.sync
	if s == nil {
		return
	}
	m.sync = nil
	s.stopWatching()
	g.resetSession(m)
	fill(s.resp)
	s.send(g.sh)
}

func (g *classicGroup) answerSyncError(m *member, err *kerr.Error) {
	g.answerSync(m, func(r *kmsg.SyncGroupResponse) { r.ErrorCode = err.Code })
}
