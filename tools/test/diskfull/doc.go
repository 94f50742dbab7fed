// Package diskfull repeatedly fills a broker's disk and checks that the broker keeps working and loses no data.
//
// The log dir is a 64 MB tmpfs in a private mount namespace, so the mount never outlives the program. Without
// permission to mount, the program also creates a user namespace. If the system allows neither, the program fails: it
// never passes without having filled a disk. With --fs, root can use ext4 or XFS on a loop device instead.
//
// Each round produces records until even the smallest is rejected. In some rounds an unrelated file takes the remaining
// space. Every rejection must be retriable, and no rejected record may appear in the log. While the disk is full, all
// records must be readable, a new group commits offsets, topics are created and deleted, and the broker is restarted in
// one of several ways. Space is then freed by retention, topic deletion, DeleteRecords or removal of the unrelated
// file. Within a few seconds every topic must be writable again, including those created on the full disk. If only the
// unrelated file was removed, every produced record must still exist.
//
// After the rounds, the unrelated file takes every block that the broker frees. The broker must still start several times,
// serve a new consumer group, and let each of the other ways free space.
//
// A full XFS does not even create an empty file, so without the reserves, retention cannot replace a log's only segment.
// There it must report that, and deleting the topic must still work.
//
// Throughout the run, an idempotent producer and a consumer group use a separate topic. At the end, package history
// checks that topic's contents.
package diskfull
