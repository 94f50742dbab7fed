// Package commit is the commit pipeline of a log dir. It decides when the bytes that were appended to the logs are written, and in
// which writes. It knows a log only as a [Log], and knows nothing of offsets, batches or segments.
//
// # The problem
//
// A producer is acknowledged when its records are on disk. That takes a flush, and a flush costs about the same whether it covers
// 100 bytes or 100 KiB. A log dir has up to thousands of logs, and each has its own file. With one flush for each append, or even for
// each log, the number of flushes would limit the throughput long before the disk's bandwidth does.
//
// # Group commit
//
// The pipeline saves flushes in two ways. First, a log has at most one commit in flight, and a commit takes everything that the log has
// pending. Appends that arrive meanwhile form the next commit. So commits grow with the load, and no timer delays a lone append.
//
// Second, small commits of different logs share one write to the journal, which is the write-ahead log of the log dir. Such a write is
// a commit group. Its bytes are copied to the logs' own files later, in large writes without a flush. That copy is a write-back.
// A checkpoint finally frees the room in the journal whose bytes have been written back.
//
// A large commit skips the journal, because writing it twice would cost more than a flush. It is a direct commit. In either
// case, a log asks for a commit by queueing itself with [Pipeline.Push].
//
//	                  +--> large: direct commit --> the log's file, flushed --------------------+
//	append --> Push --+                                                                         +--> acknowledged
//	                  +--> small: commit group ---> the journal, flushed -----------------------+
//	                                                     |
//	                                                     +--> later: write-back --> the log's file
//
// For example, 100 logs each get 1 KiB while a group is in flight. When that group completes, all 100 go to the journal in one write
// of 100 KiB, with one flush. A log that has received 1 MiB in the same time writes it to its own file, in parallel with the group.
//
// # The writer
//
// One goroutine, the writer, drives all of this. It never waits for a single write. It hands writes to a [uring.Engine], and sleeps until
// one completes or a log is pushed. One pass of its loop has four steps:
//
//  1. It asks each pushed log what it needs ([Log.Dispatch]). A log with a small commit joins the next group at once.
//  2. It submits direct commits, then the group, then write-backs, up to each kind's limit on writes in flight.
//  3. It sleeps in the engine until a write completes or a log is pushed.
//  4. It tells the logs of the completed writes ([Log.FinishGroup], [Log.FinishWrite]). They acknowledge their records, and push
//     themselves again if they have more.
//
// A small commit thus takes the log's lock twice, in steps 1 and 4. The writer calls Dispatch a second time only for a log
// that had to wait for a place in a group or for a direct commit, because that log may have grown or been closed meanwhile.
//
// A log that joins a group adds only references to its memory. The bytes must then be copied and checksummed. The writer
// does that for a group below Options.CopierBytes. A second goroutine, the copier, does it for a larger group, just before
// that group is submitted. Logs that are pushed while the copier works wait for the next group.
//
// # Backpressure
//
// The journal takes bytes faster than write-back can copy them to the logs' files. The bytes occupy memory until their write-back, and room
// in the journal until a checkpoint. Under overload, the pipeline therefore delays commit groups, which
// slows the producers down evenly to what the disk sustains:
//
//   - When memory gets short, groups advance no faster than write-back (yieldsToWriteback in group.go).
//   - During a checkpoint, groups are spaced so that the journal's room lasts until the checkpoint frees more (pacer.go).
//   - If the journal is full anyway, the logs commit directly.
//
// # Invariants
//
//   - A log is told that a commit is durable only after the engine has completed its write without an error.
//   - After a failed write the log dir is offline, and no group is reported as durable.
//   - A log that was pushed is dispatched. No wake-up is lost: the writer sets the flag Pipeline.sleeping before its last
//     look at the pushed logs, and Wake reads that flag after the push.
//   - Logs get places in groups in the order of their pushes.
//   - Direct commits cannot starve write-back, which has a share of the engine reserved for it.
//
// # Goroutines
//
// Any goroutine may call a Pipeline, and only Start and Close block. The writer calls all methods of Log and Dir, without holding a lock.
// So a log may call Push while it holds its own lock. The copier calls only [journal.Group.Copy] and the engine's Wake.
package commit
