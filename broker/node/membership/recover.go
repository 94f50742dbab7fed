package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"millrace/broker/cluster"
	"millrace/broker/meta"
	"millrace/net/peer"
	"millrace/replication/quorum"
)

// Survivor describes the metadata log of a stopped node.
type Survivor struct {
	NodeID     int32
	End        quorum.LogEnd
	Partitions int
	Replicated int // the partitions that need an unclean election after a recovery
}

// errInspected ends a recovery before anything is written.
var errInspected = errors.New("the metadata log was only inspected")

// Recover makes the node the only voter of its cluster, or only describes its metadata log unless commit is set.
func (n *Node) Recover(ctx context.Context, o meta.Options, commit bool) (s Survivor, err error) {
	err = meta.Recover(o, func(end quorum.LogEnd, voters []quorum.Voter, im *meta.Image) error {
		s = Survivor{NodeID: im.NodeID, End: end, Partitions: im.PartitionCount, Replicated: replicatedPartitions(im)}
		if !commit {
			return errInspected
		}
		return n.checkAllStopped(ctx, voters, im)
	})
	if errors.Is(err, errInspected) {
		return s, nil
	}
	return s, err
}

func replicatedPartitions(im *meta.Image) (n int) {
	for _, t := range im.Topics() {
		for i := range t.Partitions {
			if len(t.Partitions[i].Replicas) > 1 {
				n++
			}
		}
	}
	return n
}

// checkAllStopped fails if a node of the cluster answers. It might have a quorum, or still lead partitions.
func (n *Node) checkAllStopped(ctx context.Context, voters []quorum.Voter, im *meta.Image) error {
	addresses := slices.Clone(im.Config.Cluster.Join)
	for _, v := range voters {
		addresses = append(addresses, v.Address)
	}
	addresses = append(addresses, voterAddresses(im.Config.Cluster.Voters)...)
	for _, broker := range im.Brokers {
		for _, e := range broker.EndPoints {
			addresses = append(addresses, e.Address())
		}
	}
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	var asked errgroup.Group
	for _, address := range addresses {
		asked.Go(func() error {
			d, err := cluster.Describe(ctx, n.nodes.Inquirer(), address)
			if errors.Is(err, peer.ErrAuthentication) {
				return fmt.Errorf("a node is running at %s, which may belong to the cluster; stop all nodes first: %w", address, err)
			}
			if err == nil && d.ClusterID == im.ClusterID {
				return fmt.Errorf("a node of the cluster is running at %s; stop all nodes first", address)
			}
			return nil
		})
	}
	return asked.Wait()
}
