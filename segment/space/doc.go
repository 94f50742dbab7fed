// Package space decides who may allocate disk space in a log dir when the disk is nearly full. Each allocation has a
// [Priority], which says what is being written. From lowest to highest, the priorities are:
//
//	Data      records that producers write to ordinary topics
//	Replica   records of ordinary topics that a follower copies from its leader
//	Broker    copies of records that the broker makes itself; see Headroom below
//	Marker    transaction markers, and the small hidden marks of delayed messages
//	Internal  internal topics, such as __consumer_offsets
//	Metadata  the metadata log
//
// # The reserve
//
// Each log dir keeps a small preallocated file, the reserve. When the disk is full and something important has to be
// written, the reserve is released, that is, its file is removed. Until there is room to restore it, space is handed
// out by priority:
//
//	Data, Replica, Broker  get nothing, because their records would use up the released space at once
//	Marker                 leaves half of the reserve
//	Internal               leaves a quarter
//	Metadata               may take everything
//
// Each priority thus leaves space for the higher ones. On a full disk, transactions can still end, groups can still commit
// offsets, and topics can still be deleted.
//
// # The emergency reserve
//
// Another program can take the released space at once. Each log dir of a node therefore has a second file, the emergency
// reserve. It is as large as the reserve, or larger on XFS, and the fractions in the table above apply to it too. It is
// never released as a whole: a write that finds no free block shortens the file by about as much as the write needs. That lets
// a node start many times, and delete topics and records, on a disk without a free block.
//
// # Headroom
//
// Some logs must write before they can delete, because their oldest record may be deleted only after the broker has stored a
// copy of it. In a queue, that copy is the dead letter of a record that could not be processed. For a delayed message, it is
// the copy that delivers the message when it is due. If producers filled the disk, those copies would find no space. A log
// dir with such logs therefore also keeps headroom, which is free space and not a file:
//
//	Data      leaves all of it
//	Replica   leaves half, so that a follower stays in sync until its leader has stopped the producers
//	Broker    may take all of it, but nothing of the reserves
//
// After an allocation of priority Broker has failed, priority Data gets no space in that log dir for a few seconds. Any space
// that is freed meanwhile is thus left for the broker's retry.
//
// # Several log dirs
//
// Log dirs on one file system share a [FileSystem]. Each has its own reserve files, so that it does not depend on
// another log dir, which may fail. When one log dir releases its reserve, producers cannot use that space in any of the log
// dirs. All of them also leave the same headroom, but Manager.HeadroomInUse describes only its own log dir.
//
// # Concurrency
//
// Each log dir has a [Manager], which any goroutine may call. Most methods can block, because they call the file system or
// wait for a goroutine that does. The following never block, and may be called on an event loop and under any lock: Released,
// Pause, Full, NoteFull, ClearFull, KeepHeadroom and HeadroomInUse.
package space
