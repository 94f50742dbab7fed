// Package crash repeatedly kills a broker under load and checks that no acknowledged data is lost.
//
// Four idempotent producers, each with a different codec, write stamped records to all partitions of one topic. A
// consumer group reads them and commits its offsets. In each round the broker is killed with SIGKILL at a random time,
// sometimes a second time during recovery, and restarted. The clients keep running throughout.
//
// After each restart, log end offsets must cover all acknowledged records, committed offsets must not have decreased,
// and the group must receive consecutive offsets. At the end, package history checks the whole log for lost, duplicate,
// reordered and changed records and for offset gaps. A permanent producer error also fails the run, because it means
// that the broker lost producer state.
//
// Each round measures the time from process start until every partition answers ListOffsets. A second check writes a
// large log, kills the broker, limits the restart time and reads the whole log.
//
// The seed for the kill times is printed, and --seed reuses it. The requests in flight at each kill still vary from run
// to run.
//
// With --fs, the rounds run on ext4 or XFS on a loop device. In every other round, the file system is shut down after each kill
// without flushing anything, and is mounted again.
//
// --command runs the same rounds against any other Kafka-compatible broker.
package crash
