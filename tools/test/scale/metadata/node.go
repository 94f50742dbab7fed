package metadata

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"millrace/broker/config"
	"millrace/broker/meta"
	"millrace/broker/replica"
	"millrace/net/peer"
	"millrace/replication"
	"millrace/replication/election"
	"millrace/replication/isr"
	"millrace/replication/quorum"
	"millrace/segment"
	"millrace/segment/segmenttest"
)

const clusterID = "AAAAAAAAAAAAAAAAAAAAAQ"

// The voter is no broker. The brokers' IDs begin with realBroker.
const (
	voter      = 1
	realBroker = 2
)

var quiet = slog.New(slog.DiscardHandler)

// network is a quorum.Transport between the nodes of one process.
type network map[quorum.NodeID]chan []byte

// inboxFrames is enough for the frames that wait while a node is paused.
const inboxFrames = 1 << 16

func (n network) Send(to quorum.NodeID, frame []byte) {
	select {
	case n[to] <- frame:
	default:
	}
}

// node is a member of the metadata quorum.
type node struct {
	*meta.Store
	dir      *segment.Dir
	paused   sync.Mutex       // held while the node receives no frames
	replicas *replica.Manager // nil on the voter
}

// openNode opens or creates a node. snapshotBytes is as in quorum.Config.
func openNode(id int32, path string, net network, snapshotBytes int64) (*node, error) {
	props := map[string]string{
		"node.id": fmt.Sprint(id), "log.dirs": path, "process.roles": "broker", "listeners": "PLAINTEXT://127.0.0.1:2",
		"controller.quorum.voters": "1@127.0.0.1:1", "controller.listener.names": "CONTROLLER",
		"broker.session.timeout.ms": "3600000", "auto.leader.rebalance.enable": "false",
	}
	if id == voter {
		props["process.roles"], props["listeners"] = "controller", "CONTROLLER://127.0.0.1:1"
	}
	cfg, _, err := config.Load(props)
	if err = errors.Join(err, os.MkdirAll(path, 0o755)); err != nil {
		return nil, err
	}
	n, disk := &node{}, &segmenttest.Volatile{}
	n.dir, err = segment.OpenDir(segment.DirOptions{
		Path: path, NodeID: id, ClusterID: clusterID, Engine: "pwritev2", IO: "buffered", SlabBytes: 64 << 20,
		RetentionCheckInterval: -1, Disk: disk, Logger: quiet,
	})
	if err != nil {
		return nil, err
	}
	n.Store, err = meta.Open(meta.Options{
		Dir: n.dir, Disk: disk, Config: cfg, ClusterID: clusterID, Transport: net, SnapshotBytes: snapshotBytes, Logger: quiet,
	})
	if err != nil {
		return nil, errors.Join(err, n.dir.Close())
	}
	go n.receive(net[quorum.NodeID(id)])
	return n, nil
}

func (n *node) receive(inbox <-chan []byte) {
	for {
		select {
		case frame := <-inbox:
			n.paused.Lock()
			_ = n.Quorum().Receive(frame) // it fails only once the node is closed
			n.paused.Unlock()
		case <-n.Quorum().Done():
			return
		}
	}
}

// noTimeouts keeps the replicas from using the processor for retries, because no other broker answers them.
var noTimeouts = isr.Timeouts{
	SlowFollower: time.Hour, LastFollower: time.Hour, MaxLag: time.Hour, ProposalRetry: time.Hour, MinBackoff: time.Hour, MaxBackoff: time.Hour,
}

// hostReplicas starts the node's replica.Manager. The image must have the node's registration.
func (n *node) hostReplicas() error {
	im := n.Image()
	n.replicas = replica.New(replica.Options{
		Dirs: []*segment.Dir{n.dir}, Metadata: n, Controller: noRequests{}, Logger: quiet,
		Node: replication.NodeOptions{ID: im.NodeID, Propose: func(election.Proposal) {}, Dial: dialNobody, Timeouts: noTimeouts, Logger: quiet},
	})
	if err := n.replicas.Load(im, nil); err != nil {
		return err
	}
	self, _ := im.Broker(im.NodeID)
	n.replicas.Activate(self.Epoch)
	n.Subscribe(im, n.replicas.Apply)
	n.replicas.FinishStartup()
	return nil
}

// close may be called on a nil node. The node must not be paused.
func (n *node) close() error {
	if n == nil {
		return nil
	}
	n.Close()
	if n.replicas != nil {
		n.replicas.Close()
	}
	return n.dir.Close()
}

func dialNobody(ctx context.Context, _ int32, _ peer.Purpose) (*peer.Conn, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// noRequests is the replica.Controller of a broker that has one log dir and no faults.
type noRequests struct{}

func (noRequests) AssignDirectories(context.Context, []election.Assignment) error {
	return errors.ErrUnsupported
}

func (noRequests) ReportFaults(context.Context, []election.ReplicaFault) error {
	return errors.ErrUnsupported
}

func (noRequests) Standing() isr.Standing { return isr.Current }
func (noRequests) InSession() bool        { return true }
