package logdirs

import (
	"errors"
	"slices"

	"millrace/broker/meta"
	"millrace/replication/election"
	"millrace/replication/quorum"
)

// A cluster can lose committed metadata: by recover-quorum, or because a rolled-back voter and a lagging one have elected
// a controller. Records that were committed under the lost metadata may be on one node only, in a replica that the
// cluster no longer assigns to it, or under leader epochs that the cluster has used again. Such a replica must be neither
// deleted nor reconciled with its leader, so it is set aside.

// Doubt says what a node knows about such a loss.
type Doubt uint8

const (
	metadataTrusted Doubt = iota
	// metadataMayBeUndone: see quorum.Status.MayLackCommits.
	metadataMayBeUndone
	// metadataUndone: this node had committed metadata that the cluster has given up.
	metadataUndone
)

// Doubt returns what the log dirs and the quorum q know about lost metadata.
func (s *Dirs) Doubt(q quorum.Status) Doubt {
	switch {
	case s.opts.Files.Exists(undoneFile):
		return metadataUndone
	case q.MayLackCommits:
		return metadataMayBeUndone
	}
	return metadataTrusted
}

// setsAside reports whether the directory that a node has of a partition must be set aside.
func (d Doubt) setsAside(p *meta.Partition, node int32) bool {
	if !slices.Contains(p.Replicas, node) {
		return d != metadataTrusted
	}
	return d == metadataUndone && p.Leader >= 0 && !slices.Contains(p.ISR, node)
}

// Emptied returns the replicas of this node that begin empty because of setsAside. They must not be elected.
func (d Doubt) Emptied(im *meta.Image) (ids []election.PartitionID) {
	if d != metadataUndone {
		return nil
	}
	for _, t := range im.Topics() {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			if slices.Contains(p.Replicas, im.NodeID) && d.setsAside(p, im.NodeID) {
				ids = append(ids, election.PartitionID{Topic: t.ID, Index: int32(i)})
			}
		}
	}
	return ids
}

// RecordUndone writes undoneFile if the quorum has stopped with err because the cluster lacks this node's metadata. The operator
// will remove the metadata log, which is the only other evidence.
func (s *Dirs) RecordUndone(err error) error {
	if !errors.Is(err, quorum.ErrCommitsLost) && !errors.Is(err, quorum.ErrSuperseded) {
		return nil
	}
	return s.opts.Files.Write(undoneFile, "\n")
}
