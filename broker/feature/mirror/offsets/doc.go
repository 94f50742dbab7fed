// Package offsets copies the positions and the configs of the source's groups in a mirror's topics. A position is a committed
// offset, or the start offset of a share group.
//
// A round lists the local positions (local.go) and the source's groups (groups.go), reads the source's positions in batches
// (fetch.go), and sends the differences to the local coordinators (compare.go). It needs no earlier round, so any broker can run
// the next round. The coordinators decide whether a position may change; see group.Copy. Group configs follow the positions
// (configs.go). After a failback, the positions beyond the cut are moved back to it (rewind.go).
//
// # Invariants
//
//   - A group that could not be read or stored causes a problem or a warning. Only a periodic round leaves a group to the next
//     one, if it meets another commit.
//   - A copied position is at most the local high watermark.
//   - A copied offset is deleted only if the group's coordinator on the source has answered without it.
//   - The source cannot change the configs of a group that has local members or consumes a local topic.
//
// # Goroutines
//
// A Copier belongs to one goroutine. A round asks several brokers at a time, and waits for them before it returns.
package offsets
