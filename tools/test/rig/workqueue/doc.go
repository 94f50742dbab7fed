// Package workqueue is a workload that checks the work queues of tools/client/queues.
//
// It has three queues with a size limit. Some of their jobs are delayed, and some have a TTL. Two queues keep expired jobs as
// dead letters, which are sent back singly, and one of those two is ordered by key. The third drops expired jobs, and is
// purged every few seconds.
//
// Workers without a session accept, release, reject, extend and abandon jobs. Each uses its receipts in another client than
// the one that received them. A franz-go share consumer competes with them.
//
// history.Jobs judges the deliveries and the dead letters. At the end all counts must be zero, and each topic must be empty
// and accept jobs.
//
// # Limits of the checks
//
// A TTL is either so short that the job may expire, or longer than a run but shorter than the error of a wrong clock. A job
// of the second kind must not expire.
//
// An accept without a confirmation may have been stored, so it counts as the end of its job. The share consumer's accepts
// are all of that kind, because its library confirms partitions and not records. A purge excuses every job that was sent
// before it, which is why it has a queue of its own.
//
// A leader that was deposed without its knowledge may repeat a finished job. Such deliveries are counted and printed.
package workqueue
