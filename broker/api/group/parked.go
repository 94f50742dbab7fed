package group

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// parked tracks the waiting JoinGroup and SyncGroup requests of each connection, so that they can be cancelled when the
// connection closes.
type parked struct {
	mu    sync.Mutex
	conns map[uint64]map[any]func() // connection -> *parkedJoin or *parkedSync -> disconnect handler
}

// add registers gone to run if the connection closes before drop is called.
func (p *parked) add(conn uint64, request any, gone func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conns[conn] == nil {
		p.conns[conn] = map[any]func(){}
	}
	p.conns[conn][request] = gone
}

// drop unregisters a request that has been answered.
func (p *parked) drop(conn uint64, request any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.conns[conn], request)
	if len(p.conns[conn]) == 0 {
		delete(p.conns, conn)
	}
}

// Disconnected tells the service that a connection has closed. A member whose JoinGroup waited on that connection no
// longer counts as joined. If the client does not know its member ID yet, the member is removed at once. Otherwise it
// has one session timeout to rejoin. Kafka keeps such members until one session timeout after the rebalance.
func (s *Service) Disconnected(connID uint64) {
	s.parked.mu.Lock()
	gone := s.parked.conns[connID]
	delete(s.parked.conns, connID)
	s.parked.mu.Unlock()
	for _, f := range gone {
		f()
	}
}

// parkJoin makes a JoinGroup wait for the rebalance. It first answers any earlier JoinGroup of the member, which this
// one supersedes.
func (g *classicGroup) parkJoin(m *member, j *parkedJoin) {
	g.answerJoinError(m, kerr.RebalanceInProgress)
	m.join = j
	g.awaitingJoin++
	g.resetSession(m)
	if j.conn != 0 {
		g.sh.svc.parked.add(j.conn, j, func() { g.joinDisconnected(m, j) })
	}
}

// joinDisconnected is called when the connection of a waiting JoinGroup closes.
func (g *classicGroup) joinDisconnected(m *member, j *parkedJoin) {
	g.sh.Lock()
	defer g.sh.Unlock()
	if m.join != j || g.members[m.id] != m {
		return
	}
	g.answerJoinError(m, kerr.RebalanceInProgress)
	if m.isNew && m.unknownToClient && m.instance == nil {
		g.removeAndRebalance(m)
		return
	}
	m.isNew = false
	g.resetSession(m)
}

// answerJoin answers the member's waiting JoinGroup, if there is one, and restarts its session timeout.
func (g *classicGroup) answerJoin(m *member, fill func(*kmsg.JoinGroupResponse)) {
	j := m.join
	if j == nil {
		return
	}
	m.join = nil
	g.awaitingJoin--
	g.sh.svc.parked.drop(j.conn, j)
	g.resetSession(m)
	fill(j.resp)
	g.sh.AfterUnlock(func() { j.reply(j.resp) })
}

func (g *classicGroup) answerJoinError(m *member, err *kerr.Error) {
	g.answerJoin(m, func(r *kmsg.JoinGroupResponse) {
		r.ErrorCode, r.MemberID = err.Code, m.id
		if err == kerr.UnknownMemberID {
			r.MemberID = "" // tells the client to join as a new member
		}
	})
}

// parkSync makes a SyncGroup wait for the assignment.
func (g *classicGroup) parkSync(m *member, y *parkedSync) {
	g.answerSyncError(m, kerr.RebalanceInProgress)
	m.sync = y
	if y.conn != 0 {
		g.sh.svc.parked.add(y.conn, y, func() { g.syncDisconnected(m, y) })
	}
}

// syncDisconnected is called when the connection of a waiting SyncGroup closes. The member's session timeout, which did
// not apply during the wait, starts again.
func (g *classicGroup) syncDisconnected(m *member, y *parkedSync) {
	g.sh.Lock()
	defer g.sh.Unlock()
	if m.sync == y && g.members[m.id] == m {
		g.answerSyncError(m, kerr.RebalanceInProgress)
	}
}

// answerSync is like answerJoin, for a waiting SyncGroup.
func (g *classicGroup) answerSync(m *member, fill func(*kmsg.SyncGroupResponse)) {
	y := m.sync
	if y == nil {
		return
	}
	m.sync = nil
	g.sh.svc.parked.drop(y.conn, y)
	g.resetSession(m)
	fill(y.resp)
	g.sh.AfterUnlock(func() { y.reply(y.resp) })
}

func (g *classicGroup) answerSyncError(m *member, err *kerr.Error) {
	g.answerSync(m, func(r *kmsg.SyncGroupResponse) { r.ErrorCode = err.Code })
}
