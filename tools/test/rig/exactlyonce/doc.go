// Package exactlyonce is a consume-transform-produce workload that checks a cluster's transactions.
//
// A producer feeds the input topic. Two consumer groups process it with franz-go, one with the old transaction protocol
// and one with that of KIP-890. Each group has two processors. A processor is a series of instances, each a client with
// a transactional ID and a static group membership. A read_committed reader follows the output topic, and
// history.Transactions judges what that reader and a final one receive.
//
// About one transaction in four has an incident (incidents.go): its instance aborts, is killed, or is replaced and
// continues as a zombie, or a proxy delays one of its requests. Some successors take a new transactional ID, which leaves
// the open transaction to its timeout.
//
// # What the old protocol cannot promise
//
// The old protocol uses one producer epoch for many transactions. A broker cannot tell a delayed EndTxn or
// TxnOffsetCommit from a request of the producer's current transaction, so a delayed EndTxn tears that transaction. Kafka
// has the same defect. An instance with the old protocol is therefore replaced after it has sent one of these requests
// twice, and the delayed copy meets a new epoch. Real clients do not do that. Options.KeepOldEpoch turns the precaution
// off, and the check then fails. Instances with the new protocol take no precaution.
package exactlyonce
