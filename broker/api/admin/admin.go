package admin

import (
	"log/slog"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/replication/election"
)

// TopicCreator creates topics on demand.
type TopicCreator interface {
	// AutoCreate starts to create the topics. The returned channel is closed when the attempt is over.
	AutoCreate(c server.Client, names []string) <-chan struct{}
}

// Admin serves the requests that read the cluster's state.
type Admin struct {
	image   func() *meta.Image
	creator TopicCreator
	dirs    LogDirs
	// unreachable returns the active brokers that do not answer this one.
	unreachable func() []int32
	logLevel    slog.Leveler

	// all caches the topic list of the last Metadata response for all topics.
	all atomic.Pointer[allTopics]
	// recent is written by TrackBrokers.
	recent  atomic.Pointer[recentBrokers]
	deleted deletedTopics
}

// New returns an Admin. unreachable returns the active brokers that do not answer this one, and must not block.
func New(image func() *meta.Image, creator TopicCreator, dirs LogDirs, unreachable func() []int32, logLevel slog.Leveler) *Admin {
	a := &Admin{image: image, creator: creator, dirs: dirs, unreachable: unreachable, logLevel: logLevel}
	a.recent.Store(&recentBrokers{})
	return a
}

// Bit fields of authorized operations, as Kafka reports them without an authorizer. operationsNotAsked means that the
// client did not request them.
const (
	operationsNotAsked int32 = -2147483648
	topicOperations    int32 = 3576 // read, write, create, delete, alter, describe, describe and alter configs
	clusterOperations  int32 = 8096 // create, alter, describe, cluster action, both config ops, idempotent write
)

func operations(asked bool, all int32) int32 {
	if asked {
		return all
	}
	return operationsNotAsked
}

// broker is a broker with its address on the listener that the request arrived on.
type broker struct {
	id     int32
	host   string
	port   int32
	rack   *string
	status election.Status
}

// fenced reports whether the broker is presumed dead or has been told to exit.
func (b broker) fenced() bool { return b.status != election.Active && b.status != election.Stopping }

// registeredBrokers returns all brokers that have the listener l, in the order of their IDs.
func registeredBrokers(im *meta.Image, l *server.Listener) []broker {
	var out []broker
	for _, n := range im.Brokers {
		b := broker{id: n.ID, status: n.Status}
		if n.Rack != "" {
			b.rack = &n.Rack
		}
		if n.ID == im.NodeID {
			// Use the bound address, not the registered one: the port may have been chosen at bind time.
			b.host, b.port = l.AdvertisedHost, l.AdvertisedPort
		} else {
			host, port, ok := im.EndPoint(n.ID, l.Name)
			if !ok {
				continue
			}
			b.host, b.port = host, port
		}
		out = append(out, b)
	}
	return out
}

// liveBrokers returns the unfenced brokers that have the listener l. If there are none, it returns this broker, because
// a client that adopts an empty list has nobody left to ask.
func liveBrokers(im *meta.Image, l *server.Listener) []broker {
	live := slices.DeleteFunc(registeredBrokers(im, l), broker.fenced)
	if len(live) > 0 {
		return live
	}
	self := broker{id: im.NodeID, host: l.AdvertisedHost, port: l.AdvertisedPort, status: election.Fenced}
	if im.Config.Rack != "" {
		self.rack = &im.Config.Rack
	}
	return []broker{self}
}

// controllerID returns the broker that clients should send admin requests to. Clients cannot reach the real
// controller, and any broker forwards to it. Kafka picks a random broker for each response. The lowest active one is
// the same in the answers of all brokers, so clients see no change until it stops. A broker that does not answer this
// one is passed over: it stays active while it reaches the controller, even if it accepts no connections.
func (a *Admin) controllerID(live []broker) int32 {
	unreachable := a.unreachable()
	for _, b := range live {
		if b.status == election.Active && !slices.Contains(unreachable, b.id) {
			return b.id
		}
	}
	return live[max(slices.IndexFunc(live, func(b broker) bool { return b.status == election.Active }), 0)].id
}

// state is the cluster as reported to clients: the image, plus the health of this node's log dirs.
type state struct {
	*meta.Image
	onlineDirs []meta.ID // this node's log dirs that are online
}

func (a *Admin) state() state { return state{a.image(), a.dirs.OnlineDirs()} }

// serves reports whether a replica is online: its broker is unfenced and its log dir has not failed. This node knows of
// its own log dirs before the metadata does.
func (s state) serves(p *meta.Partition, broker int32) bool {
	if s.ReplicaOffline(p, broker) {
		return false
	}
	if broker != s.NodeID {
		return true
	}
	dir := p.Directory(broker)
	return dir.IsZero() || slices.Contains(s.onlineDirs, dir)
}

// leader returns the leader of a partition. A leader whose replica is offline is reported as no leader, as Kafka does
// after an election. Producers then use other partitions, and tools skip the partition instead of retrying forever.
func (s state) leader(p *meta.Partition) (id int32, errorCode int16) {
	if p.Leader < 0 || !s.serves(p, p.Leader) {
		return -1, kerr.LeaderNotAvailable.Code
	}
	return p.Leader, 0
}

// offline returns the partition's offline replicas.
func (s state) offline(p *meta.Partition) []int32 {
	var out []int32
	for _, id := range p.Replicas {
		if !s.serves(p, id) {
			out = append(out, id)
		}
	}
	return out
}
