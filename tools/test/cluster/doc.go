// Package cluster runs Millrace processes through random schedules of faults, and checks that nothing is lost, that the
// clients go on, and that the status tells the truth. `make test SUITE=cluster` runs it.
//
// # Schedules
//
// A schedule is a function of its seed and of the kinds of fault that the flags and the machine allow (draw.go). It has a
// topology, some workloads, and two or three rounds of faults that overlap. The faults of one round stay for more than 20
// seconds, and those of the others come and go. After each round the cluster must be in sync again. The kinds of fault
// are listed in schedule.go. A replay injects the same faults at the same times, but the nodes' races may end otherwise.
//
// Some clusters are founded from controller.quorum.bootstrap.servers, and their nodes are killed meanwhile (founding.go).
//
// A schedule stays within what the cluster promises to survive: only one node's files are damaged until the cluster is in
// sync again. If that node exits with advice, such as to empty a log dir, the test follows the advice (advice.go). It
// also starts a node again whose disk has failed or that has been drained. Any other exit is a failure.
//
// # Remote store
//
// Some schedules have an S3 server, which is slow, fails, loses answers and goes away during the rounds (store.go). Their topics
// are tiered and keep almost nothing locally, so all workloads read across the seam. Half of them make continuous backups. While
// the store has a fault, only producing and committing must go on. A reader checks that no offset is out of range, skipped or
// changed (tiered.go). At the end the nodes restart, and every offset is read once. The backups must be intact, and the store must
// have no orphans. It must be empty once the backups and the topics are deleted (storechecks.go).
//
// # Checks
//
// Safety is checked by the workloads, which are packages of tools/test/rig:
//
//   - rig: no acknowledged record is lost, duplicated or reordered, and no consumed record changes. Neither a committed
//     offset nor the latest offset of a partition decreases. Every schedule has this workload.
//   - defaults: franz-go or librdkafka with default settings produce, consume in a group, and run transactions. Nothing
//     expires early. Every schedule has at least one of the two libraries.
//   - exactlyonce: each input of a consume-transform-produce loop is processed once, and no transaction stays open.
//   - queue: a share group accepts or dead-letters every record, and only consumed records are deleted.
//   - workqueue: every job is accepted, dead-lettered, expired or purged, each key in order, and the queues end empty.
//   - emptyqueue.go in this package: a queue that is usually empty deletes no unfinished job, and recognizes the retry of a deleted
//     one. Every schedule has this workload.
//   - membership: no partition has two owners in a consumer group of KIP-848.
//   - delay: a delayed message is delivered once and not early, and never if it is aborted or cancelled.
//   - topicclients.go in this package: a topic with two replicas and the default min.insync.replicas loses no acknowledged
//     record, and accepts records after each round. Its schedules damage no files.
//   - cachedrecords.go in this package: a consumer that is behind gets the same records from slabs, the cache and files.
//   - compaction.go, retention.go and churn.go in this package: compaction, retention.bytes and DeleteRecords delete no more than
//     they may, nothing deleted returns, and a deleted topic leaves no directory.
//   - tools/test/ordering, only with --workloads ordered-keys: Java's and confluent-kafka's share consumers get each key in order.
//   - schemas.go in this package: all brokers register schemas at once. No ID is given twice, no acknowledged version is lost, and a
//     topic with validation accepts every acknowledged ID.
//   - mirror.go in this package, with rig/mirrored: the cluster is the target or the source of a mirror, whose other end is a node
//     outside the faults. The copy has the same offsets and CRCs, no partition stops, and the mirror's status is true. The target
//     promotes some topics during the second round, and takes over their producers.
//
// No node may log a panic, an unclean election or the removal of committed offsets. At the end `millrace verify --cluster`
// must pass, and three brokers without latent damage must hold the same bytes, as far as all of them still have those.
//
// Liveness: each workload has counters, most of them for one partition or one coordinator. While model.go finds enough
// nodes that are healthy and connected, no counter may stand still for 15 seconds since the faults last changed. While a
// node cannot answer at all, the client's request time-out is added. While a node is still down after an outage of the
// cluster, the 11 seconds are added for which the voters wait for it.
//
// Truth: while a counter has stood still for 15 seconds, `millrace cluster status` must not call the cluster healthy,
// whatever the model says.
//
// # Processes and files
//
// The program builds Millrace with the tag invariants, which lets it set a node's clock. It then runs each schedule in a
// copy of itself (job.go). As root, that copy has private network and mount namespaces. Each node gets a network namespace
// whose links nftables cuts, and ext4 on loop devices of different sizes. Otherwise the nodes talk through proxies, and the program prints
// which faults it leaves out. Clients can always reach every running node, so they do reach a leader that has been
// deposed without its knowledge.
//
// A failed schedule keeps its directory: timeline.log, status.log, the logs of the nodes and clients, and the log dirs.
//
// # Other modes
//
// With --secure, every listener authenticates, an authorizer decides each request, and the nodes' certificates are
// replaced every few seconds (secure.go). That needs root.
//
// With --everything, one cluster of three nodes runs for two hours with --secure, an encrypted store, continuous backups and most
// workloads, also those of both ends of a mirror (everything.go). The first third has rounds of all faults but latent damage, and
// ends with a rolling restart. No later fault restarts a node, because that would hide a leak. The memory, goroutines, descriptors
// and disk use of each node must be flat in the second half, by the limits of rig/flat (samples.go). A failure of safety ends the
// run at once. One of liveness, truth or flatness fails it after the final check. The directory is kept, with samples.tsv, and
// with profiles of the nodes if a figure has grown. That needs root. `make test SUITE=everything` runs it.
//
// With --plant, the nodes run a build with a known bug, to show that the checks can fail (plant.go).
//
// With --busy, 16 busy processes and disk stalls of one second take the place of the faults. No client may get an error,
// and no partition may change its leader more than twice (busy.go). That needs root.
//
// With --upgrade-from, three nodes start with an older program, and the checks of records and offsets run during a
// rolling upgrade, a roll-back and the raising of the feature level (upgrade.go). The work queues run after that.
// `make test SUITE=upgrade` does all this.
//
// With --benchmark, three Millrace nodes and three Kafka nodes get the same single faults, and the program prints how long
// librdkafka's clients stand still (benchmark.go). That needs root. bench/README.md has the method and the results.
package cluster
