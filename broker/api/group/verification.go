package group

import (
	"millrace/broker/api/coordinator"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The offsets of a transactional commit are pending until the transaction's marker is written. If the shard's partition
// were not part of the transaction, no marker would come, and they would stay pending forever. The commit therefore waits
// for a verification: the transaction coordinator must confirm that the transaction includes the partition (KIP-890).
//
// The transaction can end between the verification and the write:
//
//  1. The transaction coordinator confirms the transaction.
//  2. The transaction ends, for example by a timeout, and its marker is queued for writing.
//  3. The commit is written after the marker, so no marker follows the commit.
//
// To prevent step 3, step 2 discards the answers for the producer's waiting commits, including the answers that are still
// in flight. Those commits are verified again (verifyAgain), and the new answer refuses a commit whose transaction has
// ended.
//
// The methods in this file need the shard's lock.

// verification is a transactional commit that waits for the transaction coordinator's answer, or for earlier commits.
type verification struct {
	commit  *commit
	request kmsg.AddPartitionsToTxnRequestTransaction
	state   verificationState
	err     *kerr.Error // the coordinator's answer, which may be a refusal; valid in the state verified
}

type verificationState int8

const (
	verifying verificationState = iota // the request is in flight
	outdated                           // the request is in flight, but a marker has arrived since it was sent
	deferred                           // the request is held back until the producer's queued markers are written
	verified                           // answered, even if with an error; waiting for the producer's earlier commits
)

// verify writes the commit c once its transaction includes the shard's partition. With verifyOnly, the producer must have added
// the partition itself. Otherwise the transaction coordinator adds it. The commits of one producer wait in sh.verifications,
// and are written in the order of their arrival.
func (sh *shard) verify(c *commit, transactionalID string, verifyOnly bool) {
	v := &verification{commit: c, request: kmsg.AddPartitionsToTxnRequestTransaction{
		TransactionalID: transactionalID, ProducerID: c.producer.ID, ProducerEpoch: c.producer.Epoch, VerifyOnly: verifyOnly,
		Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: OffsetsTopic, Partitions: []int32{sh.Index}}},
	}}
	sh.verifications[c.producer.ID] = append(sh.verifications[c.producer.ID], v)
	sh.askCoordinator(v)
}

// askCoordinator sends the request of v. While a marker of the producer is queued for writing (sh.queuedMarkers), it defers
// the request until markerEnded, because the answer could be wrong:
//
//  1. The transaction coordinator moves to another broker. This broker's metadata still names the old coordinator.
//  2. The new coordinator ends the transaction, and its marker is queued here.
//  3. The request goes to the old coordinator, which knows nothing of the marker and confirms the transaction.
//
// Once the marker is in the log, txn.Router, which chooses the broker that gets the request, sees the marker's coordinator
// epoch and no longer asks the old coordinator.
//
// sh.queuedMarkers counts only markers below transaction version 2. From version 2 on, a marker bumps the producer's epoch,
// so the log itself refuses a commit of the ended transaction.
func (sh *shard) askCoordinator(v *verification) {
	if sh.queuedMarkers[v.request.ProducerID] > 0 {
		v.state = deferred
		return
	}
	v.state = verifying
	sh.AfterUnlock(func() {
		sh.svc.opts.AddToTransaction(v.request, func(resp kmsg.AddPartitionsToTxnResponseTransaction) {
			sh.Lock()
			defer sh.Unlock()
			// An outdated answer may predate a marker, so ask again. A commit that has timed out needs no further answer.
			if v.state == outdated && !v.commit.answered {
				sh.askCoordinator(v)
				return
			}
			v.state, v.err = verified, verificationError(resp)
			sh.commitVerified(v.request.ProducerID)
		})
	})
}

// verificationError returns the error for the only partition that a verification asks about, or nil.
func verificationError(resp kmsg.AddPartitionsToTxnResponseTransaction) *kerr.Error {
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return kerr.CoordinatorNotAvailable
	}
	return coordinator.ErrorCode(kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
}

// commitVerified writes or fails the producer's commits, oldest first, and stops at the first one that still awaits
// its answer.
func (sh *shard) commitVerified(producerID int64) {
	queue := sh.verifications[producerID]
	for ; len(queue) > 0 && queue[0].state == verified; queue = queue[1:] {
		switch v := queue[0]; {
		case v.commit.answered: // the commit has timed out, and the client has its error
		case v.err != nil:
			sh.endCommit(v.commit, v.err)
		default:
			sh.commit(v.commit)
		}
	}
	sh.verifications[producerID] = queue
	if len(queue) == 0 {
		delete(sh.verifications, producerID)
	}
}

// verifyAgain repeats the producer's verifications because the marker m has arrived. The marker may end the transaction that the
// transaction coordinator has just confirmed, so a commit that would follow the marker in the log needs a new answer. Kafka's
// verification guard serves the same purpose.
func (sh *shard) verifyAgain(m *kmsg.WriteTxnMarkersRequestMarker) {
	for _, v := range sh.verifications[m.ProducerID] {
		// From transaction version 2 on, a marker has a higher epoch than the transaction that it ends. If its epoch is not
		// higher than the commit's, it ends an earlier transaction, and the verification stays valid.
		if m.TransactionVersion >= 2 && m.ProducerEpoch <= v.request.ProducerEpoch {
			continue
		}
		switch v.state {
		case verified, deferred:
			sh.askCoordinator(v)
		case verifying, outdated: // a request is in flight, and is repeated when its answer arrives
			v.state = outdated
		}
	}
}

// markerQueued is called before a marker is queued for writing. It repeats the producer's verifications, and for a marker
// below transaction version 2 it defers them until markerEnded.
func (sh *shard) markerQueued(m *kmsg.WriteTxnMarkersRequestMarker) {
	if m.TransactionVersion < 2 {
		sh.queuedMarkers[m.ProducerID]++
	}
	sh.verifyAgain(m)
}

// markerEnded is called when a queued marker has been written or has failed. It sends the deferred verifications, unless
// another marker of the producer is still queued.
func (sh *shard) markerEnded(m *kmsg.WriteTxnMarkersRequestMarker) {
	if m.TransactionVersion >= 2 { // markerQueued has not counted it
		return
	}
	sh.queuedMarkers[m.ProducerID]--
	if sh.queuedMarkers[m.ProducerID] == 0 {
		delete(sh.queuedMarkers, m.ProducerID)
	}
	for _, v := range sh.verifications[m.ProducerID] {
		if v.state == deferred {
			sh.askCoordinator(v)
		}
	}
}
