package deps

// rules is the order of imports. A line
//
//	a b < c d
//
// says: c and d may import a and b, and whatever these may. Packages on one side of a line do not import each other
// unless another line says so. NAME/... is a tree of programs, whose parts may import each other and which nothing
// else imports. A package that is not here is an error: put it in its place first.
const rules = `
	# Where a record is, and how it gets to the disk.
	tools/invariant < index segment/batch segment/slab segment/pagecache segment/uring segment/journal segment/segmenttest;
	segment/moment < segment/pagecache segment;
	tools/invariant < segment/backpressure;
	segment/backpressure < segment;
	segment/uring < segment/vfs;
	segment/vfs < segment/space segment/checkpointfile segment/deleter;
	segment/vfs segment/pagecache < segment/filecache;
	segment/filecache segment/dirname < segment;
	segment/space segment/checkpointfile segment/deleter < segment;
	segment/batch < segment/producer;
	segment/batch < segment/scan;
	segment/epoch segment/scan < segment;
	index segment/batch segment/producer segment/slab segment/pagecache segment/uring segment/journal < segment;
	segment/throttle < segment/compact broker/replica;
	segment < segment/compact replication;

	# Bytes in and out. It knows frames, not topics.
	tools/invariant < net/wire;
	net/wire < net/server net/client;
	net/server net/client < replication;

	# What the protocol means.
	replication < broker/config broker/auth broker/quota broker/purgatory broker/http broker/coordinator;
	broker/config < broker/meta;
	broker/meta < broker/replica;
	broker/replica < broker/data;
	broker/meta broker/auth broker/quota broker/purgatory < broker/data broker/controller broker/admin;
	broker/meta broker/coordinator < broker/group broker/txn broker/share broker/streams;
	segment/compact broker/data broker/controller broker/admin broker/group broker/txn broker/share broker/streams broker/http < broker;

	# Programs and tools.
	broker < broker/brokertest;
	tools/test/program < tools/test/crash/... tools/test/diskfull/... tools/test/soak/... tools/test/partitions bench/...;
	tools/test/rig/history < tools/test/rig;
	tools/test/rig tools/test/rig/history < tools/test/crash/... tools/test/diskfull/... tools/test/soak/... tools/test/partitions;
	broker < tools/millrace/... tools/test/crash/... tools/test/diskfull/... tools/test/soak/... tools/test/partitions tools/test/conformance/... tools/test/clients/... tools/systemd tools/deps bench/...;
`

// testSupport are the packages that only tests import, and what they are built on.
var testSupport = map[string]string{
	"broker/meta/metatest":         "broker/meta",
	"replication/replicationtest":  "replication",
	"broker/brokertest":            "broker",
	"segment/segmenttest":          "segment",
	"segment/crashimages":          "segment",
	"broker/coordinator/coordtest": "broker/coordinator",
}
