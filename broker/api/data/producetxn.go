package data

import (
	"fmt"

	"millrace/broker/meta"
	"millrace/net/wire"
	"millrace/replication"
	"millrace/segment"
	"millrace/segment/batch"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A batch that opens a transaction in its partition is appended only after the coordinator has confirmed that the
// partition belongs to the transaction (KIP-890). This is called verification. The request waits for it on the
// connection's goroutine, so later requests of the connection cannot overtake the batch.
//
// The transaction could end between the confirmation and the append. To detect that, the log issues a segment.Guard before
// the coordinator is asked, and revokes the guard when a marker may have ended the transaction. An append with a revoked
// guard fails with segment.ErrUnverified.
//
// For each transactional batch, appendInTxn gets a guard from guardFor, and appends with it. The first batch that needs a
// verification makes guardFor call verify, which asks about the later batches of the request too. Their answers wait in
// produceOp.verifications, so a request usually waits for the coordinator at most once.
//
// The slot of a batch is its position among all partitions of the request. It indexes produceOp.results and
// produceOp.verifications.

const (
	// firstAbortableVersion is the first version of Produce whose clients know TRANSACTION_ABORTABLE.
	firstAbortableVersion = 11
	// firstImplicitAddVersion is the first version of Produce that adds its partitions to the transaction, instead of only
	// verifying them. Its clients use transaction version 2.
	firstImplicitAddVersion = 12
	// maxVerifications limits the attempts to append a batch. Each revoked guard causes another verification and attempt.
	maxVerifications = 3
)

// verification is the coordinator's answer for one batch. The zero value means that it has not been asked.
type verification struct {
	log       *segment.Log // the log that issued the guard
	guard     *segment.Guard
	errorCode int16 // the coordinator's error code; 0 if it has confirmed the partition
}

// transactionalHeader returns the first batch in records, and reports whether it is transactional. The batch has not been
// validated.
func transactionalHeader(records []byte) (batch.Batch, bool) {
	b, _, err := batch.Next(records)
	return b, err == nil && b.IsTransactional()
}

// eachPartition calls f with each partition of the request and its slot.
func (op *produceOp) eachPartition(f func(slot int, requested *wire.ProduceTopic, in *wire.ProducePartition)) {
	slot := 0
	for i := range op.req.Topics {
		requested := &op.req.Topics[i]
		for j := range requested.Partitions {
			f(slot, requested, &requested.Partitions[j])
			slot++
		}
	}
}

// checkTransactional checks the transactional batches of the request, if there are any. The client must be authorized for
// the transactional ID, and all of these batches must have the same producer ID and epoch.
func (op *produceOp) checkTransactional() (err error) {
	var first batch.Batch
	op.eachPartition(func(_ int, _ *wire.ProduceTopic, in *wire.ProducePartition) {
		b, isTransactional := transactionalHeader(in.Records)
		alreadyDenied := err == kerr.TransactionalIDAuthorizationFailed
		if !isTransactional || alreadyDenied {
			return
		}
		if first == nil { // the permission is checked once, at the first transactional batch
			if !op.mayUseTransactionalID() {
				err = kerr.TransactionalIDAuthorizationFailed
				return
			}
			first = b
			return
		}
		if b.ProducerID() != first.ProducerID() || b.ProducerEpoch() != first.ProducerEpoch() {
			err = kerr.InvalidProducerIDMapping
		}
	})
	return err
}

// appendInTxn appends a transactional batch, after its verification if it needs one. On an event loop, it returns
// segment.ErrWouldBlock instead of asking the coordinator. The request then continues on another goroutine (BeginProduce).
func (op *produceOp) appendInTxn(p *replication.Partition, b batch.Batch, slot int) (info segment.AppendInfo, err error) {
	usesTransactionV2 := op.r.Header.APIVersion >= firstImplicitAddVersion
	rules := segment.TxnRules{BumpsEpoch: usesTransactionV2}
	// A guard is revoked when a marker is appended, but also when the log moves to another log dir. ErrUnverified therefore does
	// not prove that the transaction has ended. Only the coordinator can tell, so the loop verifies the batch again.
	for range maxVerifications {
		rules.Guard, err = op.guardFor(p, b, slot)
		if err != nil {
			return info, err
		}
		info, err = op.appendWithRules(p, b, rules, slot)
		if err != segment.ErrUnverified {
			return info, err
		}
		if op.verifications != nil {
			op.verifications[slot] = verification{} // forget the answer, so that guardFor asks again
		}
	}
	return info, err
}

// hasVerification reports whether op.verifications has the coordinator's answer for the batch in slot.
func (op *produceOp) hasVerification(slot int) bool {
	return op.verifications != nil && op.verifications[slot].guard != nil
}

// guardFor returns the guard with which a batch may be appended. It asks the coordinator, unless the transaction is
// already open in the partition, or the batch was verified together with an earlier one of the request.
func (op *produceOp) guardFor(p *replication.Partition, b batch.Batch, slot int) (*segment.Guard, error) {
	if !op.hasVerification(slot) {
		guard, needed, err := p.Log().BeginVerification(b.ProducerID(), b.ProducerEpoch())
		switch {
		case err != nil: // the log knows a later epoch, so the coordinator would refuse the batch too
			op.results[slot].message = err.Error()
			return nil, kerr.InvalidProducerEpoch
		case !needed: // the transaction is already open in this partition
			return guard, nil
		case !op.mayBlock:
			p.Log().AbandonVerification(b.ProducerID(), guard)
			return nil, segment.ErrWouldBlock
		}
		op.verify(p, guard, b, slot)
	}
	// The leader may have changed during the wait. This error takes precedence over the coordinator's, because only this
	// one makes the client look for the new leader.
	if hasStoppedLeading(p) {
		return nil, replication.ErrNotLeader
	}
	v := op.verifications[slot]
	err := op.verificationError(v.errorCode, &op.results[slot])
	// After a retriable error the producer sends b again, but its next batch may already be on the way. A log accepts any
	// sequence number from a producer that it does not know, so that batch could overtake b. ExpectRetry makes the log refuse it.
	if kerr.IsRetriable(err) || err == kerr.ConcurrentTransactions {
		p.Log().ExpectRetry(b)
	}
	return v.guard, err
}

// verify asks the coordinator about batch b, which is in firstSlot, and in the same call about all later batches of the
// request that need a verification. guard is the one that p's log has issued for b. verify blocks, and stores the answers
// in op.verifications.
func (op *produceOp) verify(p *replication.Partition, guard *segment.Guard, b batch.Batch, firstSlot int) {
	if op.verifications == nil {
		op.verifications = make([]verification, len(op.results))
	}
	txn := kmsg.AddPartitionsToTxnRequestTransaction{
		TransactionalID: string(op.req.TransactionalID), ProducerID: b.ProducerID(), ProducerEpoch: b.ProducerEpoch(),
		VerifyOnly: op.r.Header.APIVersion < firstImplicitAddVersion,
	}
	// Build the coordinator's request. A Produce request may name a partition several times, but the coordinator is asked
	// about it once. Each code starts as COORDINATOR_NOT_AVAILABLE, which remains if the response lacks the partition.
	slots := map[meta.TopicPartition][]int{}
	add := func(p *replication.Partition, guard *segment.Guard, slot int) {
		op.verifications[slot] = verification{log: p.Log(), guard: guard, errorCode: kerr.CoordinatorNotAvailable.Code}
		tp := meta.TopicPartition{Topic: p.Topic, Partition: p.Index}
		slots[tp] = append(slots[tp], slot)
		if len(slots[tp]) == 1 {
			appendTxnPartition(&txn, tp)
		}
	}
	add(p, guard, firstSlot)
	op.eachPartition(func(slot int, requested *wire.ProduceTopic, in *wire.ProducePartition) {
		_, isTransactional := transactionalHeader(in.Records)
		if !isTransactional || slot <= firstSlot || op.hasVerification(slot) {
			return
		}
		// A batch that fails these checks or BeginVerification is left out. It gets its error when its own turn to be
		// appended comes.
		topic, p, err := op.lookupAuthorized(requested, in.Index)
		if err != nil || op.checkWritable(topic) != nil {
			return
		}
		if guard, needed, _ := p.Log().BeginVerification(txn.ProducerID, txn.ProducerEpoch); needed {
			add(p, guard, slot)
		}
	})
	resp := op.s.addToTransaction(txn)
	op.storeVerificationCodes(resp, slots)
	op.abandonUnconfirmedGuards(txn.ProducerID, slots)
}

// appendTxnPartition adds tp to the coordinator's request. Consecutive partitions of a topic share one entry of txn.Topics.
func appendTxnPartition(txn *kmsg.AddPartitionsToTxnRequestTransaction, tp meta.TopicPartition) {
	if n := len(txn.Topics); n == 0 || txn.Topics[n-1].Topic != tp.Topic {
		txn.Topics = append(txn.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: tp.Topic})
	}
	last := &txn.Topics[len(txn.Topics)-1]
	last.Partitions = append(last.Partitions, tp.Partition)
}

// storeVerificationCodes gives the coordinator's answer for each partition to all slots of that partition.
func (op *produceOp) storeVerificationCodes(resp kmsg.AddPartitionsToTxnResponseTransaction, slots map[meta.TopicPartition][]int) {
	for _, rt := range resp.Topics {
		for _, rp := range rt.Partitions {
			for _, slot := range slots[meta.TopicPartition{Topic: rt.Topic, Partition: rp.Partition}] {
				op.verifications[slot].errorCode = rp.ErrorCode
			}
		}
	}
}

// abandonUnconfirmedGuards frees the guards of the slots that the coordinator has not confirmed. No marker will come to free them.
func (op *produceOp) abandonUnconfirmedGuards(producerID int64, slots map[meta.TopicPartition][]int) {
	for _, partitionSlots := range slots {
		for _, slot := range partitionSlots {
			if v := op.verifications[slot]; v.errorCode != 0 {
				v.log.AbandonVerification(producerID, v.guard)
			}
		}
	}
}

// addToTransaction waits for the coordinator's response. It returns an empty one if the broker shuts down first.
func (s *Service) addToTransaction(t kmsg.AddPartitionsToTxnRequestTransaction) (resp kmsg.AddPartitionsToTxnResponseTransaction) {
	s.produceStats.verifications.Add(1)
	answered := make(chan kmsg.AddPartitionsToTxnResponseTransaction, 1)
	s.opts.AddToTransaction(t, func(resp kmsg.AddPartitionsToTxnResponseTransaction) { answered <- resp })
	select {
	case resp = <-answered:
	case <-s.serving.Done():
	}
	return resp
}

// verificationError translates the coordinator's code into an error that the producer's version of Produce handles
// correctly, and sets the message of the result.
func (op *produceOp) verificationError(code int16, res *produceResult) error {
	err := kerr.ErrorForCode(code)
	version := op.r.Header.APIVersion
	// Older clients do not handle TRANSACTION_ABORTABLE and CONCURRENT_TRANSACTIONS, so they get other errors instead.
	abortableForOldClient := err == kerr.TransactionAbortable && version < firstAbortableVersion
	concurrentForOldClient := err == kerr.ConcurrentTransactions && version < firstImplicitAddVersion
	noAnswer := err == kerr.OperationNotAttempted || err == kerr.NetworkException ||
		err == kerr.CoordinatorLoadInProgress || err == kerr.CoordinatorNotAvailable || err == kerr.NotCoordinator
	switch {
	case err == kerr.ProducerFenced:
		return kerr.InvalidProducerEpoch
	case err == kerr.InvalidTxnState || abortableForOldClient:
		res.message = "Partition was not added to the transaction"
		return kerr.InvalidTxnState
	case noAnswer || concurrentForOldClient:
		// These failures are transient. Every client retries after NOT_ENOUGH_REPLICAS, and none refreshes its metadata first.
		res.message = fmt.Sprintf("Unable to verify the partition has been added to the transaction. Underlying error: %s",
			kerr.TypedErrorForCode(code).Message)
		return kerr.NotEnoughReplicas
	}
	return err
}
