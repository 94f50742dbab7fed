package group

import (
	"millrace/broker/api/coordinator"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// verification is a transactional commit that waits for the transaction coordinator to confirm that the shard's
// partition is part of the transaction (KIP-890). Offsets written outside a transaction would never get a marker.
type verification struct {
	commit  *commit
	request kmsg.AddPartitionsToTxnRequestTransaction
	state   verificationState
	err     *kerr.Error // the coordinator's answer, in the state verified
}

type verificationState int8

const (
	verifying verificationState = iota // the request is in flight
	outdated                           // likewise, but a marker has arrived since, so the answer is of no use
	deferred                           // not asked until the producer's queued markers are in the log
	verified                           // answered; waiting for the producer's earlier commits
)

// verify writes c once its transaction includes the shard's partition. With verifyOnly, the producer must have added
// the partition itself. The commits of one producer are written in the order of their arrival.
func (sh *shard) verify(c *commit, transactionalID string, verifyOnly bool) {
	v := &verification{commit: c, request: kmsg.AddPartitionsToTxnRequestTransaction{
		TransactionalID: transactionalID, ProducerID: c.producer.ID, ProducerEpoch: c.producer.Epoch, VerifyOnly: verifyOnly,
		Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: OffsetsTopic, Partitions: []int32{sh.Index}}},
	}}
	sh.verifying[c.producer.ID] = append(sh.verifying[c.producer.ID], v)
	sh.askCoordinator(v)
}

// askCoordinator sends the request of v, unless a marker of the producer is queued. That marker may come from a new
// transaction coordinator, and the log must show it before the request is routed. The replaced coordinator would confirm
// the transaction that the marker ends.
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
			if v.state == outdated && !v.commit.answered {
				sh.askCoordinator(v)
				return
			}
			v.state, v.err = verified, verificationError(resp)
			sh.commitVerified(v.request.ProducerID)
		})
	})
}

func verificationError(resp kmsg.AddPartitionsToTxnResponseTransaction) *kerr.Error {
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return kerr.CoordinatorNotAvailable
	}
	return coordinator.ErrorCode(kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
}

// commitVerified continues with the producer's oldest commits, as far as they are verified.
func (sh *shard) commitVerified(producerID int64) {
	queue := sh.verifying[producerID]
	for ; len(queue) > 0 && queue[0].state == verified; queue = queue[1:] {
		switch v := queue[0]; {
		case v.commit.answered: // timed out
		case v.err != nil:
			sh.endCommit(v.commit, v.err)
		default:
			sh.commit(v.commit)
		}
	}
	sh.verifying[producerID] = queue
	if len(queue) == 0 {
		delete(sh.verifying, producerID)
	}
}

// verifyAgain repeats the producer's verifications because the marker m has arrived. The marker may end the transaction that the
// transaction coordinator has just confirmed, so a commit that would follow the marker in the log needs a new answer. Kafka's
// verification guard serves the same purpose.
func (sh *shard) verifyAgain(m *kmsg.WriteTxnMarkersRequestMarker) {
	for _, v := range sh.verifying[m.ProducerID] {
		switch {
		case m.TransactionVersion >= 2 && m.ProducerEpoch <= v.request.ProducerEpoch:
			// Such a marker has a higher epoch than its transaction, so it ends an earlier one.
		case v.state == verified, v.state == deferred:
			sh.askCoordinator(v)
		default:
			v.state = outdated
		}
	}
}

// markerQueued defers the producer's verifications until markerEnded. That is not needed for a marker that bumps the
// epoch, because the log refuses a commit of the transaction that it has ended.
func (sh *shard) markerQueued(m *kmsg.WriteTxnMarkersRequestMarker) {
	if m.TransactionVersion < 2 {
		sh.queuedMarkers[m.ProducerID]++
	}
	sh.verifyAgain(m)
}

// markerEnded is called when a queued marker has been written or has failed.
func (sh *shard) markerEnded(m *kmsg.WriteTxnMarkersRequestMarker) {
	if m.TransactionVersion >= 2 {
		return
	}
	sh.queuedMarkers[m.ProducerID]--
	if sh.queuedMarkers[m.ProducerID] == 0 {
		delete(sh.queuedMarkers, m.ProducerID)
	}
	for _, v := range sh.verifying[m.ProducerID] {
		if v.state == deferred {
			sh.askCoordinator(v)
		}
	}
}
