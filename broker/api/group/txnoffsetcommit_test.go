package group

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/coordinator"
	"millrace/segment/producer"
)

func TestTransactionalCommitsAreCheckedAgainstGroupMembership(t *testing.T) {
	b := newBench(t)
	ids, generation := b.stable("live", 1)
	syncing := b.join(joinRequest("syncing", b.newID("syncing")))
	instance := "i"
	for _, c := range []struct {
		name       string
		version    int16
		group      string
		member     string
		generation int32
		instance   *string
		code       int16
	}{
		{"unknown group, no member", 4, "new", "", -1, nil, 0},
		{"unknown group, generation, v5", 5, "new2", "x", 3, nil, 22},
		{"unknown group, generation, v6", 6, "new2", "x", 3, nil, 69},
		{"the group without a name", 4, "", "", -1, nil, 24},
		{"no member, v0", 0, "live", "", 0, nil, 0},
		{"no member", 4, "live", "", -1, nil, 0},
		{"member", 4, "live", ids[0], generation, nil, 0},
		{"member without generation", 4, "live", ids[0], -1, nil, 22},
		{"old generation", 4, "live", ids[0], generation - 1, nil, 22},
		{"stranger", 4, "live", "x", generation, nil, 25},
		{"unknown instance", 4, "live", ids[0], generation, &instance, 25},
		{"member that has not synced", 4, "syncing", syncing.MemberID, syncing.Generation, nil, 0},
	} {
		r := txnRequest(1, 0, 7)
		r.Version, r.Group, r.MemberID, r.Generation, r.InstanceID = c.version, c.group, c.member, c.generation, c.instance
		wantCode(t, c.name, b.txnCommitAsync(r).get(), c.code)
	}
}

func TestTxnOffsetCommitVersions(t *testing.T) {
	for version := range int16(7) {
		b := newBench(t)
		r := txnRequest(1, 0, 7)
		r.Version = version
		wantCode(t, "TxnOffsetCommit", b.txnCommitAsync(r).get(), 0)
		asked := b.txn.asked[0]
		if asked.VerifyOnly != (version < 5) || asked.TransactionalID != "tx" || asked.ProducerID != 1 || asked.ProducerEpoch != 3 ||
			asked.Topics[0].Topic != OffsetsTopic || asked.Topics[0].Partitions[0] != coordinator.PartitionFor("g", 3) {
			t.Errorf("v%d asked the transaction coordinator %+v", version, asked)
		}
		b.endTxn(1, true)
		wantEpoch, wantMissing := int32(5), kerr.UnknownTopicOrPartition
		if version < 2 {
			wantEpoch = -1
		} else if version >= 6 {
			wantMissing = kerr.UnknownTopicID
		}
		if p := b.fetch(fetchRequest("t1", 0, "g")).Groups[0].Topics[0].Partitions[0]; p.Offset != 7 || p.LeaderEpoch != wantEpoch {
			t.Errorf("v%d stored offset %d with leader epoch %d", version, p.Offset, p.LeaderEpoch)
		}
		r.Topics[0].Topic, r.Topics[0].TopicID = "t9", [16]byte{9}
		wantCode(t, "unknown topic", b.txnCommitAsync(r).get(), wantMissing.Code)
	}
}

func TestUnverifiedCommitChangesNothing(t *testing.T) {
	b := newBench(t)
	b.txn.hold = true
	for i, c := range []struct {
		version      int16
		answer, want *kerr.Error
	}{
		{4, kerr.TransactionAbortable, kerr.TransactionAbortable},
		{3, kerr.TransactionAbortable, kerr.InvalidTxnState},
		{5, kerr.ProducerFenced, kerr.InvalidProducerEpoch},
		{5, kerr.ConcurrentTransactions, kerr.ConcurrentTransactions},
		{4, kerr.InvalidProducerIDMapping, kerr.InvalidProducerIDMapping},
		{2, kerr.NetworkException, kerr.CoordinatorLoadInProgress},
		{1, kerr.NetworkException, kerr.CoordinatorNotAvailable},
	} {
		r := txnRequest(1, 0, 7)
		r.Version = c.version
		f := b.txnCommitAsync(r)
		b.txn.answer(i, c.answer.Code)
		wantCode(t, c.answer.Message, f.get(), c.want.Code)
	}
	b.wantOffsets(0, -1, -1)
	if groups := b.listed(); len(groups) != 0 {
		t.Errorf("groups %v", groups)
	}
}

// Written after the marker, the offset would stay pending for ever.
func TestCommitThatAMarkerOvertakesIsVerifiedAgain(t *testing.T) {
	b := newBench(t)
	b.txn.hold = true
	first, second := b.txnCommitAsync(txnRequest(1, 0, 7)), b.txnCommitAsync(txnRequest(1, 1, 7))
	b.txn.answer(1, 0) // waits for the first
	b.endTxn(1, false)
	b.txn.answer(0, 0)
	b.txn.answer(2, kerr.InvalidTxnState.Code)
	b.txn.answer(3, kerr.InvalidTxnState.Code)
	wantCode(t, "first", first.get(), kerr.InvalidTxnState.Code)
	wantCode(t, "second", second.get(), kerr.InvalidTxnState.Code)
	b.wantOffsets(0, -1, -1)
	b.wantOffsets(1, -1, -1)
}

func TestMarkerOfThePreviousTransactionDoesNotDelayACommit(t *testing.T) {
	b := newBench(t)
	b.txn.hold = true
	f := b.txnCommitAsync(txnRequest(1, 0, 7))
	previous := marker(1, true)
	previous.TransactionVersion = 2
	b.markerAsync(previous)
	b.txn.answer(0, 0)
	b.settle()
	wantCode(t, "TxnOffsetCommit", f.get(), 0)
	b.wantOffsets(0, -1, unstable)
}

func TestCommitsOfAProducerKeepTheirOrder(t *testing.T) {
	b := newBench(t)
	b.txn.hold = true
	b.txnCommitAsync(txnRequest(1, 0, 7))
	b.txnCommitAsync(txnRequest(1, 0, 8))
	b.txn.answer(1, 0)
	b.txn.answer(0, 0)
	b.endTxn(1, true)
	b.wantOffsets(0, 8, 8)
}

func TestMemberIsCheckedAfterTheVerification(t *testing.T) {
	b := newBench(t)
	ids, generation := b.stable("g", 1)
	b.txn.hold = true
	r := txnRequest(1, 0, 7)
	r.MemberID, r.Generation = ids[0], generation
	f := b.txnCommitAsync(r)
	b.leave("g", named(ids[0]))
	b.txn.answer(0, 0)
	wantCode(t, "TxnOffsetCommit", f.get(), kerr.UnknownMemberID.Code)
}

func TestCommitAnsweredDuringItsVerificationIsNotWritten(t *testing.T) {
	b := newBench(t)
	b.txn.hold = true
	timedOut := b.txnCommitAsync(txnRequest(1, 0, 7))
	b.advance(ms(b.cfg.CommitTimeoutMs))
	b.txn.answer(0, 0)
	wantCode(t, "after the timeout", timedOut.get(), kerr.CoordinatorNotAvailable.Code)

	unloaded := b.txnCommitAsync(txnRequest(1, 0, 7))
	b.elect(true)
	b.settle()
	b.txn.answer(1, 0)
	b.settle()
	wantCode(t, "after an election", unloaded.get(), kerr.NotCoordinator.Code)
	b.wantOffsets(0, -1, -1)
}

func TestMarkerThatIsNotWrittenChangesNothing(t *testing.T) {
	b := newBench(t)
	b.txnCommit(1, 0, 7)
	for cause, want := range map[error]*kerr.Error{
		producer.ErrInvalidProducerEpoch: kerr.InvalidProducerEpoch,
		producer.ErrCoordinatorFenced:    kerr.TransactionCoordinatorFenced,
		kerr.NotEnoughReplicas:           kerr.NotLeaderForPartition,
	} {
		b.disk.fail = cause
		wantCode(t, cause.Error(), b.markerAsync(marker(1, true)).get(), want.Code)
	}
	b.disk.fail = nil
	b.wantOffsets(0, -1, unstable)
	b.elect(false)
	wantCode(t, "marker on a follower", b.markerAsync(marker(1, true)).get(), kerr.NotLeaderForPartition.Code)
	b.s.WriteMarker(&kmsg.WriteTxnMarkersRequestMarker{}, OffsetsTopic, 3, func(code int16) {
		wantCode(t, "marker for an unknown partition", code, kerr.UnknownTopicOrPartition.Code)
	})
}

// Only the log shows that a marker comes from a new coordinator. Until then the replaced one would be asked, and would
// confirm the transaction that the marker ends.
func TestVerificationWaitsForTheProducersQueuedMarker(t *testing.T) {
	b := newBench(t)
	b.txnCommit(1, 0, 7)
	b.disk.hold = true
	b.markerAsync(marker(2, false)) // in flight, so that the next one is queued
	b.markerAsync(marker(1, false))
	b.txn.hold, b.txn.asked, b.txn.done = true, nil, nil
	late := b.txnCommitAsync(txnRequest(1, 0, 8))
	if len(b.txn.asked) > 0 {
		t.Fatal("the coordinator was asked before the marker was in the log")
	}
	b.disk.hold = false
	b.settle()
	b.txn.answer(0, kerr.InvalidTxnState.Code)
	wantCode(t, "TxnOffsetCommit", late.get(), kerr.InvalidTxnState.Code)
	b.wantOffsets(0, -1, -1)
}
