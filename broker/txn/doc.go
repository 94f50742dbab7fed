// Package txn hands out producer IDs to idempotent producers. Transactions are not supported yet, so a producer with
// a transactional ID gets an error that it does not retry.
//
// An ID is never handed out twice: blocks of IDs are reserved in the metadata log, by the controller, before use.
// A broker that has no IDs left and cannot reach the controller answers with an error that producers retry. Any
// goroutine except an event loop may call ProducerIDs, which occasionally waits for the controller.
package txn
