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

	groups            map[string]*group
	unreadableRecords int // records that could not be decoded when the partition was loaded
	misplacedRecords  int // loaded records that belong to another partition

	// pendingByAge holds each user's pending members, oldest first. A pending member is a client of a classic group that
	// was given a member ID and has not yet joined with it.
	pendingByAge map[fair.User]*list.List

	// loadedOwners holds, by group ID, each group's owner according to the loaded records. The owner is the user who is
	// charged for the group's memory. The map is empty once the shard is active.
	loadedOwners map[string]fair.User
	// resizedGroups holds the groups that have changed, and whose memory must be measured again.
	resizedGroups map[*group]struct{}
	measureTimer  coordinator.Timer // measures the groups in resizedGroups when it fires

	commits commitQueue // offset commits that have not been answered

	// transactions holds, by producer ID, the keys of the offsets that were committed in an open transaction. A producer's
	// entry stays until its transaction marker arrives.
	transactions map[int64]map[groupPartition]struct{}
	// verifications holds, by producer ID, the transactional commits that wait for the transaction coordinator, oldest first.
	verifications map[int64][]*verification
	// queuedMarkers counts, by producer ID, the transaction markers that are being written, but only those of a
	// transaction.version below 2. While a producer has such a marker, the verification of its commits is postponed
	// (verification.go). Unload keeps the counts, because the callback of each write still decrements its count.
	queuedMarkers map[int64]int

	topicHashes topicHashes // hashes of topic metadata, by which consumer, share and streams groups notice that a topic has changed

	// deletedTopicNames holds the topics that were deleted while the shard was waiting to become active. Activated deletes
	// their offsets.
	deletedTopicNames map[string]struct{}
}

// maxPendingMembers bounds the pending members of one user in a shard. Beyond it the oldest is evicted. Its client then
// joins with an unknown member ID and starts over.
const maxPendingMembers = 2000

func (s *Service) newShard(base *coordinator.Shard) *shard {
	sh := &shard{Shard: base, svc: s, deletedTopicNames: map[string]struct{}{}, queuedMarkers: map[int64]int{}}
	sh.commits.timer.Fire = sh.expireCommits
	sh.measureTimer.Fire = sh.measureResized
	sh.reset()
	return sh
}

// reset discards the shard's groups.
func (sh *shard) reset() {
	sh.groups = map[string]*group{}
	sh.unreadableRecords, sh.misplacedRecords = 0, 0
	sh.transactions = map[int64]map[groupPartition]struct{}{}
	sh.verifications = map[int64][]*verification{}
	sh.pendingByAge = map[fair.User]*list.List{}
	sh.loadedOwners = map[string]fair.User{}
	sh.resizedGroups = map[*group]struct{}{}
}

// Activated is called at the end of a load. It charges the loaded groups to their owners, starts their timers, and
// deletes their offsets of topics that no longer exist.
func (sh *shard) Activated() {
	sh.chargeLoadedGroups() // charges the groups to their owners
	deleted := sh.deletedTopicNames
	sh.deletedTopicNames = map[string]struct{}{}
	for _, g := range sh.groups {
		g.membership.resume()
		g.deleteOrphanedOffsets(deleted)
	}
}

// Unload discards the shard's groups. Waiting commits fail with the error cause, and all other waiting requests with
// NOT_COORDINATOR.
func (sh *shard) Unload(cause *kerr.Error) {
	for _, g := range sh.groups {
		g.abandon() // stops its timers, releases its memory, and answers its waiting requests
	}
	sh.commits.failAll(sh, cause)
	sh.Disarm(&sh.measureTimer)
	sh.reset()
	if sh.State() == coordinator.NotLeader {
		// Forget the deleted topics. A topic may be created again under the same name, and the new coordinator may accept
		// commits for it. If this broker later loaded the partition with the name still in deletedTopicNames, it could
		// delete those valid offsets.
		clear(sh.deletedTopicNames)
	}
}

// trackPending counts a pending member towards maxPendingMembers. The caller must hold the lock.
func (sh *shard) trackPending(p *pendingMember) {
	ofUser := sh.pendingByAge[p.user]
	if ofUser == nil {
		ofUser = list.New()
		sh.pendingByAge[p.user] = ofUser
	}
	p.element = ofUser.PushBack(p)
	if ofUser.Len() > maxPendingMembers {
		oldest := ofUser.Front().Value.(*pendingMember)
		oldest.session.Fire() // evicts it, as if it had timed out
	}
}

func (sh *shard) untrackPending(p *pendingMember) {
	ofUser := sh.pendingByAge[p.user]
	ofUser.Remove(p.element)
	if ofUser.Len() == 0 {
		delete(sh.pendingByAge, p.user)
	}
}
