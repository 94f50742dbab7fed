// Package decompress bounds the memory and the processors that decompressed batches take, and divides them among users.
//
// Two kilobytes can decompress to 64 MiB, and nothing tells that in advance. So work on a batch begins in a small slot,
// with a limit of SmallBytes. If the batch exceeds that, the work begins again in a large slot. A node has few large slots,
// and ordinary batches never wait for one. A stored batch above SmallBytes needs a large slot even if it is not compressed.
// So does a record that takes more than SmallBytes to be validated against its schema.
//
// # Invariants
//
//   - A Slot holds at most one slot of the node, and holds none while it waits. A goroutine that holds one must not use
//     another Slot, and must not wait for a client or another node.
//   - A slot is held for one batch, unless the holder has copied much of the batch and calls Keep.
//   - One user holds fewer than half of the small slots, if there are at least three. The node's background jobs are one
//     user, so a user and the jobs that its logs cause leave a slot to the others.
//
// Slots may be used by any goroutine. A Slot belongs to one goroutine at a time, which must not be an event loop.
package decompress
