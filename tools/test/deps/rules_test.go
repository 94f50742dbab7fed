package deps

// rules defines the import layering. A line
//
//	a b < c d
//
// means that c and d may import a, b and everything that those may import. Packages on the same side of a line must not
// import each other unless another line allows it. NAME/... is a tree of programs whose packages may import each other
// and which nothing else imports. Every package must be listed.
const rules = `
	# Storage and replication.
	segment/invariant < index segment/batch segment/slab segment/pagecache segment/uring segment/journal segment/segmenttest;
	segment/moment < segment/pagecache segment;
	segment/invariant < segment/backpressure;
	segment/backpressure < segment;
	segment/uring < segment/vfs;
	segment/vfs < segment/space segment/checkpointfile segment/deleter;
	segment/vfs segment/pagecache < segment/filecache;
	segment/filecache segment/dirname segment/throttle < segment;
	segment/space segment/checkpointfile segment/deleter < segment;
	segment/checkpointfile < segment/endfile;
	segment/endfile < segment;
	segment/batch < segment/producer;
	segment/batch < segment/scan;
	segment/syndrome < segment/scan segment/journal;
	segment/faultlog < segment;
	segment/epoch < segment/manifest;
	segment/vfs < segment/dirmeta;
	segment/manifest segment/scan segment/dirmeta segment/workqueue < segment;
	index segment/batch segment/producer segment/slab segment/pagecache segment/uring segment/journal < segment;
	segment/throttle < segment segment/compact broker/replica;
	segment < segment/compact replication;
	segment/invariant segment/epoch < replication/isr;
	replication/isr < replication/election;
	replication/election < replication;
	segment < replication/quorum;
	replication/quorum < broker/meta;

	# Networking. These packages know frames, not topics.
	segment/invariant < net/wire;
	net/certs net/javaregexp net/keystore < net/tlsconf;
	net/javaregexp net/kerberos/kdctest < net/kerberos;
	net/kerberos < net/sasl;
	net/wire net/tlsconf < net/server net/peer;
	net/fair < net/server net/peer broker/http/limits;
	net/certs < net/wire; # so that the tests of every package above can make certificates
	net/server < net/sasl;
	net/sasl < broker/config;
	segment/batch < broker/selector;
	net/fair < broker/config/pattern;
	broker/selector broker/config/pattern < broker/config;
	net/peer < net/call;
	net/call < broker;
	net/peer segment replication/election < replication/stream;
	net/server replication/stream < replication;

	# Kafka protocol semantics.
	replication < broker/config broker/http broker/coordinator;
	segment/batch net/server < broker/decompress;
	broker/decompress < broker/conform broker/queue/visible broker/queue/delay broker/queue/lookup/keyindex broker/share/deadletter;
	broker/config < broker/meta;
	net/fair net/wire < broker/dispatch/cost;
	broker/dispatch/cost < broker/admin broker/txn;
	broker/meta tools/client/display broker/extension/waiting < broker/security/audit;
	broker/security/audit < broker/security/auth;
	broker/security/auth < broker/security/access;
	broker/security/access < broker/data broker/group broker/txn broker/share;
	broker/group/assign broker/group/streams < broker/group;
	broker/meta < broker/replica broker/metrics/telemetry;
	broker/metrics/telemetry < broker;
	segment/vfs < broker/cluster/clock;
	broker/cluster/clock < broker;
	broker/meta < broker/security/replays;
	broker/security/replays < broker;
	broker/meta < broker/security/quota;
	broker/controller/balance < broker/controller broker/controller/balance/balancetest;
	broker/controller/balance/balancetest < bench/...;
	broker/meta < broker/cluster/transport;
	broker/config < broker/cluster/founding;
	broker/cluster/founding < broker/cluster;
	broker/cluster/transport broker/controller < broker/cluster;
	broker/replica < broker/data;
	broker/meta broker/security/auth broker/security/quota < broker/data broker/controller broker/admin;
	broker/meta broker/coordinator < broker/share/sharestate;
	broker/share/sharestate < broker/group broker/txn broker/share;
	segment/compact broker/cluster broker/data broker/controller broker/admin broker/group broker/txn broker/share broker/http < broker;
	broker/meta broker/share/window < broker/share/deadletter;
	broker/queue/header < broker/share/deadletter;
	broker/queue/visible broker/share/window < broker/share/inspect;
	broker/share/deadletter broker/share/inspect < broker/share;
	broker/meta broker/coordinator < broker/queue;
	broker/queue < broker;
	broker/config < broker/queue/header;
	broker/queue/header broker/replica < broker/conform;
	broker/conform < broker/data;
	broker/queue/header < broker/queue/visible;
	broker/queue/visible < broker/data broker/share;
	broker/queue/header < broker/queue/mark;
	tools/client/leader < broker/extension/waiting;
	segment < broker/queue/delay/due;
	broker/meta broker/queue/mark broker/queue/delay/due broker/extension/waiting < broker/queue/delay;
	broker/queue/delay < broker;
	broker/queue/mark broker/extension/waiting < broker tools/web/api tools/web/console/topics;
	broker/group < broker/group/grouplag;
	broker/group/grouplag < broker;
	broker/security/auth net/sasl < broker/security/nodeauth;
	broker/security/nodeauth broker/preflight < broker;

	# Clients of a cluster.
	broker/metrics/condition < tools/client/health broker/http/gateway;
	tools/client/display broker/controller/balance broker/config < tools/client/health;
	tools/client/display < broker/metrics/status tools/client/admin;
	broker/meta tools/client/admin < tools/client/admin tools/client/admin;
	tools/client/admin < broker;
	broker/config < broker/metrics/status;
	tools/client/health broker/metrics/status < broker;
	# HTTP. The API and the console reach the cluster only as Kafka clients.
	net/server net/peer < broker/http/gateway;
	net/server < broker/http/login;
	broker/http/login < broker/http;
	broker/http/gateway broker/http/limits < broker/http tools/web/api tools/web/console;
	broker/http/gateway broker/http/limits tools/client/display tools/web/console/assets < tools/web/console/ui;
	tools/web/console/ui broker/metrics/status tools/client/health < tools/web/console/cluster;
	tools/web/console/ui broker/metrics/status tools/client/admin tools/client/records < tools/web/console/groups;
	tools/client/admin < tools/web/console/ui;
	tools/web/console/ui < tools/web/console/configs tools/web/console/security tools/web/console/transactions;
	tools/web/console/configs tools/client/admin tools/client/records < tools/web/console/topics;
	tools/web/console/topics tools/web/console/security tools/web/console/transactions < tools/web/console;
	tools/web/console/cluster tools/web/console/groups < tools/web/console;
	tools/web/api tools/web/console < broker;

	# Kafka clients.
	net/fair broker/config < tools/client/records;
	tools/client/records < tools/client/records tools/client/leader;
	tools/client/leader tools/client/admin < broker/extension/trace;
	tools/client/leader tools/client/display < broker/extension/connections;
	broker/extension/connections < broker/admin/connadmin tools/web/api/brokers tools/web/console/clients tools/millrace/...;
	broker/security/audit < broker/admin/connadmin;
	tools/web/console/ui < tools/web/console/clients;
	tools/web/console/clients < tools/web/console;
	broker/admin/connadmin < broker;
	broker/queue/header < tools/client/records;
	tools/client/records tools/client/display broker/extension/waiting broker/extension/trace < tools/client/queues;
	tools/client/queues < tools/web/api tools/web/console/topics tools/millrace/...;
	broker/meta broker/queue/mark < broker/queue/lookup/keyindex;
	broker/extension/trace broker/queue/mark broker/queue/visible < broker/queue/lookup/describe;
	broker/queue/lookup/keyindex broker/queue/lookup/describe < broker/queue/lookup;
	broker/extension/trace broker/queue/lookup < broker;
	broker/http/gateway tools/client/health broker/metrics/status < tools/web/api/brokers;
	tools/client/records tools/client/admin tools/client/admin tools/web/api/brokers < tools/web/api;
	tools/client/records tools/client/display broker/meta < tools/client/admin;
	tools/client/records tools/client/admin < tools/millrace/...;

	# The benchmark in the installed binary.
	bench/load/histogram bench/load/proc bench/load/result < bench/load/measure;
	bench/load/measure bench/load/pace bench/load/payload bench/load/priority < bench/load;
	bench/load broker/meta < tools/millrace/bench/suite;
	tools/millrace/bench/suite tools/client/display tools/web/console/assets < tools/millrace/bench/report;
	tools/millrace/bench/report < tools/millrace/... bench/...;

	# Programs and tools.
	broker < broker/brokertest;
	bench/program tools/test/rig/logins < tools/test/browser;
	broker/brokertest < tools/test/authorization tools/test/httpapi;
	broker/brokertest < tools/test/clustertest tools/web/console/consoletest;
	bench/program < tools/test/cluster tools/test/ecosystem tools/test/grow tools/test/crash/... tools/test/diskfull/... tools/test/soak/... tools/test/scale/partitions bench/...;
	tools/test/rig/history < tools/test/rig;
	bench/program tools/test/rig < tools/test/monitoring;
	tools/test/rig < tools/test/rig/exactlyonce tools/test/rig/queue tools/test/rig/membership tools/test/rig/defaults;
	tools/test/rig broker/extension/waiting < tools/test/rig/delay;
	tools/test/rig/exactlyonce tools/test/rig/queue tools/test/rig/membership tools/test/rig/delay tools/test/rig/defaults < tools/test/cluster;
	broker net/kerberos bench/program tools/test/rig < tools/test/hostile;
	segment/invariant < docs/examples/...;
	tools/test/rig net/certs net/kerberos < tools/test/rig/logins;
	tools/test/rig/logins < tools/test/clients/... tools/test/conformance/...;
	tools/test/rig tools/test/rig/history < tools/test/clients/... tools/test/conformance/... tools/test/cluster tools/test/ecosystem tools/test/grow tools/test/crash/... tools/test/diskfull/... tools/test/soak/... tools/test/scale/partitions;
	broker < tools/millrace/... tools/test/cluster tools/test/ecosystem tools/test/grow tools/test/crash/... tools/test/diskfull/... tools/test/soak/... tools/test/scale/partitions tools/test/conformance/... tools/test/clients/... tools/release/systemd tools/test/deps bench/...;
`

// testSupport maps each test-only package to the package that it builds on.
var testSupport = map[string]string{
	"broker/meta/metatest":          "broker/meta",
	"replication/replicationtest":   "replication",
	"broker/brokertest":             "broker",
	"tools/web/console/consoletest": "broker",
	"tools/test/clustertest":        "broker",
	"segment/segmenttest":           "segment",
	"net/certs/certstest":           "net/certs",
	"segment/crashimages":           "segment",
	"broker/coordinator/coordtest":  "broker/coordinator",
}
