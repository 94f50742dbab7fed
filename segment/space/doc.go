// Package space decides who may allocate disk space in a log dir when the disk is nearly full.
//
// Each log dir keeps a small preallocated file, the reserve. When the disk is full and something important has to be
// written, the reserve is released, that is, its file is removed. Until there is room to restore it, space is handed
// out by Priority:
//
//	Data      gets nothing, because producers would use up the released space at once; nor do Replica and Broker
//	Marker    leaves half of the reserve
//	Internal  leaves a quarter
//	Metadata  may take everything
//
// So on a full disk transactions can still end, groups can still commit offsets, and topics can still be deleted.
//
// Another program can take the released space at once. A node's log dirs therefore have an emergency reserve of the same
// size, or more on XFS, with the same shares. It is never released as a whole: a write that finds no free block shortens
// the file by about as much as the write needs. That lets a node start many times, and delete topics and records, on a
// disk without a free block.
//
// Queues and delayed messages must write before they can delete: the oldest record is finished only when a copy is stored,
// such as its dead letter, or the released copy of a delayed message. A log dir with such logs therefore also keeps headroom,
// which is free space and not a file:
//
//	Data      leaves all of it, and gets no space for a few seconds after Broker was refused
//	Replica   leaves half, so that a follower stays in sync until its leader has stopped the producers
//	Broker    may take all of it, but nothing of the reserves
//
// Log dirs on one file system share a [FileSystem]. Each has its own reserve files, so that it does not depend on
// another log dir, which may fail. But the space that any log dir has released is closed to the producers of all log
// dirs, and they all leave the same headroom. Only the pause after a refusal of Broker, and HeadroomInUse, apply to a
// single log dir.
//
// Any goroutine may call a Manager. Released, Pause, Full, NoteFull, ClearFull, KeepHeadroom and HeadroomInUse are atomic
// operations that never block, so they may be called on an event loop and under any lock. All other methods call the
// file system, or wait for a goroutine that does.
package space
