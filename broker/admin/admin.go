package admin

import (
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/meta"
	"millrace/net/server"
)

// Images gives the current state of the cluster.
type Images interface{ Image() *meta.Image }

// TopicCreator creates topics on demand.
type TopicCreator interface {
	// AutoCreate starts to create the topics. The returned channel is closed when the attempt is over.
	AutoCreate(names []string) <-chan struct{}
}

// Admin serves the requests that read the cluster's state.
type Admin struct {
	images  Images
	creator TopicCreator
	dirs    LogDirs

	// all is the topics of the last Metadata answer that had every topic.
	all atomic.Pointer[allTopics]
}

// New makes an Admin.
func New(images Images, creator TopicCreator, dirs LogDirs) *Admin {
	return &Admin{images: images, creator: creator, dirs: dirs}
}

// Bit fields of the operations a client may do, as Kafka answers them without an
// authorizer, and the value that says they were not asked for.
const (
	operationsNotAsked int32 = -2147483648
	topicOperations    int32 = 3576 // read, write, create, delete, alter, describe, describe and alter configs
	clusterOperations  int32 = 8096 // create, alter, describe, cluster action, describe and alter configs, idempotent write
)

func operations(asked bool, all int32) int32 {
	if asked {
		return all
	}
	return operationsNotAsked
}

// broker is a broker as the client that asks sees it: where it is reached on the
// listener the request came in on.
type broker struct {
	id   int32
	host string
	port int32
	rack *string
}

// brokers is all brokers that have that listener.
func brokers(im *meta.Image, l *server.Listener) []broker {
	var out []broker
	for _, n := range im.Brokers {
		b := broker{id: n.ID}
		if n.Rack != "" {
			b.rack = &n.Rack
		}
		switch {
		case n.ID == im.NodeID && l != nil:
			// What is bound, not what is registered: the port may have been chosen at bind time.
			b.host, b.port = l.AdvertisedHost, l.AdvertisedPort
		default:
			name := ""
			if l != nil {
				name = l.Name
			}
			host, port, ok := im.EndPoint(n.ID, name)
			if !ok {
				continue
			}
			b.host, b.port = host, port
		}
		out = append(out, b)
	}
	return out
}

// state is the cluster as clients are told it: the image, and what it does not say of this node's disks.
type state struct {
	*meta.Image
	working []meta.ID // log dirs of this node
}

func (a *Admin) state() state { return state{a.images.Image(), a.dirs.Working()} }

// serves tells whether a replica is there: its broker is, and on this node its log dir.
func (s state) serves(p *meta.Partition, broker int32) bool {
	if broker != s.NodeID {
		return s.HasBroker(broker)
	}
	dir := p.Directory(broker)
	return dir.IsZero() || slices.Contains(s.working, dir)
}

// leader is the leader of a partition. One that cannot serve it is none, as after an election: clients then write to other
// partitions, and tools leave this one out, where they would ask again and again.
func (s state) leader(p *meta.Partition) (id int32, errorCode int16) {
	if p.Leader < 0 || !s.serves(p, p.Leader) {
		return -1, kerr.LeaderNotAvailable.Code
	}
	return p.Leader, 0
}

// offline is those of the partition's replicas that are not there.
func (s state) offline(p *meta.Partition) []int32 {
	var out []int32
	for _, id := range p.Replicas {
		if !s.serves(p, id) {
			out = append(out, id)
		}
	}
	return out
}

// text is s as an optional field.
func text(s string) *string { return &s }
