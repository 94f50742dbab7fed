package group

import (
	"container/list"

	"millrace/broker/api/coordinator"
	"millrace/net/fair"

	"github.com/twmb/franz-go/pkg/kerr"
)

// shard holds the groups of one partition of __consumer_offsets. It is the coordinator.StateMachine of that partition,
// and the embedded Shard's lock guards it.
type shard struct {
	*coordinator.Shard
	svc *Service

	groups     map[string]*group
	unreadable int // number of records that the load could not decode
	misplaced  int // number of loaded records that belong to another partition

	// pendingByAge holds each user's pending members, oldest first. A pending member is a client of a classic group that
	// was given a member ID and has not yet joined with it.
	pendingByAge map[fair.User]*list.List

	// loadedOwners holds, by group ID, the user to whom the log charges each group. It is empty once the shard is active.
	loadedOwners map[string]fair.User
	// resized holds the groups that have changed, and whose memory must be measured again.
	resized   map[*group]struct{}
	measuring coordinator.Timer // measures the groups in resized when it fires

	commits commitQueue // offset commits that have not been answered

	// transactions holds, by producer ID, the keys of the offsets that were committed in an open transaction. A producer stays
	// until its transaction marker arrives.
	transactions map[int64]map[groupPartition]struct{}
	// verifying holds, by producer ID, the transactional commits that wait for the transaction coordinator, oldest first.
	verifying map[int64][]*verification
	// queuedMarkers counts, by producer ID, the transaction markers that are being written, but only those of a
	// transaction.version below 2. While a producer has such a marker, the verification of its commits is postponed
	// (verification.go). Unload keeps the counts, because the callback of each write still decrements its count.
	queuedMarkers map[int64]int

	topicHashes topicHashes // hashes of topic metadata, by which the heartbeat protocols notice that a topic has changed

	// deleted holds the topics that were deleted while the shard was waiting to become active. Activated deletes their
	// offsets.
	deleted map[string]struct{}
}

// maxPendingMembers bounds the pending members of one user in a shard. Beyond it the oldest is evicted. Its client then
// joins with an unknown member ID and starts over.
const maxPendingMembers = 2000

func (s *Service) newShard(base *coordinator.Shard) *shard {
	sh := &shard{Shard: base, svc: s, deleted: map[string]struct{}{}, queuedMarkers: map[int64]int{}}
	sh.commits.timer.Fire = sh.expireCommits
	sh.measuring.Fire = sh.measureResized
	sh.reset()
	return sh
}

// reset discards the shard's groups.
func (sh *shard) reset() {
	sh.groups = map[string]*group{}
	sh.unreadable, sh.misplaced = 0, 0
	sh.transactions = map[int64]map[groupPartition]struct{}{}
	sh.verifying = map[int64][]*verification{}
	sh.pendingByAge = map[fair.User]*list.List{}
	sh.loadedOwners = map[string]fair.User{}
	sh.resized = map[*group]struct{}{}
}

// Activated is called at the end of a load. It charges the loaded groups to their owners, starts their timers, and
// deletes their offsets of topics that no longer exist.
func (sh *shard) Activated() {
	sh.countLoaded() // charges the groups to their owners
	deleted := sh.deleted
	sh.deleted = map[string]struct{}{}
	for _, g := range sh.groups {
		g.membership.resume()
		g.deleteOrphanedOffsets(deleted)
	}
}

// Unload discards the shard's groups. Waiting commits get cause, and all other waiting requests NOT_COORDINATOR.
func (sh *shard) Unload(cause *kerr.Error) {
	for _, g := range sh.groups {
		g.abandon() // stops its timers, releases its memory, and answers its waiting requests
	}
	sh.commits.failAll(sh, cause)
	sh.Disarm(&sh.measuring)
	sh.reset()
	if sh.State() == coordinator.NotLeader {
		// Forget the deleted topics. A topic may be created again under the same name, and the new coordinator may accept
		// commits for it. If this broker later loaded the partition with the name still in deleted, it could delete those
		// valid offsets.
		clear(sh.deleted)
	}
}

// trackPending counts a pending member towards maxPendingMembers. The caller must hold the lock.
func (sh *shard) trackPending(p *pendingMember) {
	own := sh.pendingByAge[p.user]
	if own == nil {
		own = list.New()
		sh.pendingByAge[p.user] = own
	}
	p.element = own.PushBack(p)
	if own.Len() > maxPendingMembers {
		own.Front().Value.(*pendingMember).session.Fire() // evicts the oldest, as if it had timed out
	}
}

func (sh *shard) untrackPending(p *pendingMember) {
	own := sh.pendingByAge[p.user]
	own.Remove(p.element)
	if own.Len() == 0 {
		delete(sh.pendingByAge, p.user)
	}
}
