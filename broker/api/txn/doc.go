// Package txn is the transaction coordinator, and hands out producer IDs.
//
// A [Service] coordinates the transactional IDs whose partition of __transaction_state this broker leads. It runs on
// package coordinator. Each record holds the whole state of one ID in Kafka's format, so either broker can finish the
// transactions that the other has left open. A [Router] lets the leader of a partition reach a coordinator.
//
// # The path of a transaction
//
//  1. A batch that opens a transaction in a partition waits until the coordinator has added that partition, or confirmed
//     that the producer has ([Router.AddToTransaction]). The transaction then holds back the last stable offset.
//  2. [Service.EndTxn] commits the outcome, and answers the producer.
//  3. A markerSender sends markers to the leaders until each has committed them. A new coordinator resumes here.
//  4. The marker releases the last stable offset. An abort also enters the transaction index, which Fetch reads.
//
// # States of a transactional ID
//
//	absent, Empty, Complete -> Empty         InitProducerId: a new epoch
//	Empty, Complete         -> Ongoing       AddPartitionsToTxn or AddOffsetsToTxn
//	Ongoing                 -> Prepare       EndTxn fixes the outcome
//	Ongoing                 -> PrepareAbort  a timeout or InitProducerId; the epoch bump fences the producer
//	Empty, Complete         -> PrepareAbort  EndTxn v5 aborts a transaction that may not have begun
//	Prepare                 -> Complete      every partition has its marker, or has been deleted
//	Empty, Complete         -> absent        the ID has expired
//
// Prepare and Complete stand for PrepareCommit or PrepareAbort, and CompleteCommit or CompleteAbort. With transaction
// version 2 (KIP-890), every Prepare bumps the epoch, so a late request cannot affect the next transaction. When the
// epochs run out, the Prepare record names the next producer ID, which takes effect at Complete.
//
// The type metadata is the state machine. A transaction carries out its decisions, and a markerSender writes markers.
//
// # Invariants
//
//   - A client is answered only from committed state. Complete counts as committed before its record is, because it
//     follows from the Prepare record and the markers.
//   - Markers are sent only for a committed Prepare record, and the next transaction begins only after all of them are
//     committed. They carry the leader epoch of the state partition, by which partitions refuse a replaced coordinator.
//   - A delayed copy of a marker ends no later transaction. With transaction version 2 the log ensures that, and with the
//     old protocol the leader's [MarkerFilter].
//   - A leader accepts a transaction's records, and its marker, only if it and the coordinator know the topic by the same ID.
//   - Every Ongoing transaction has a timer, and the markers of every prepared one are retried without limit, also after
//     a load. So every transaction ends once its partitions are writable.
//   - No producer gets the epoch 32767, so every producer can be fenced.
//   - A producer ID is never handed out twice: the controller reserves blocks of IDs in the metadata log before use.
//
// A refusal, or the answer to a retry, waits for proof that this broker is still the coordinator
// (coordinator.Shard.Confirm). As in Kafka, a description or the verification of a partition does not: with the old
// protocol that would cost each transaction another write. Instead, a Router does not ask a coordinator whose successor
// has written a marker of the producer to the partition.
//
// # Flushes
//
// A transaction waits for two writes to the state partition, Ongoing and Prepare. Its Complete record shares a batch
// with the partition's next write. Partitions that are added while a write is in flight share the following batch.
//
// # Differences from Kafka
//
//   - A request that meets the previous transaction's markers or another write waits for up to maxWait. Only then does
//     it get CONCURRENT_TRANSACTIONS.
//   - A transaction is aborted when its timeout ends, and not at the next periodic check.
//   - InitProducerId with a stale epoch does not abort the transaction of the current producer.
//   - A retry of InitProducerId is recognized after the coordinator has moved; see lastEpochTag.
//   - The memory of all IDs is bounded by transactional.ids.max.bytes, and so is that of all open transactions. The
//     user who initializes an ID owns it and gets a share of both (memory.go). The record stores the owner.
//
// # Goroutines
//
// The lock of a shard guards its IDs and transactions. Handlers answer through callbacks that run without it. No handler
// blocks, except that InitProducerID without a transactional ID occasionally waits for the controller.
package txn
