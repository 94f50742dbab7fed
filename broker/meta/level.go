package meta

import (
	"fmt"
	"slices"

	"millrace/broker/base/naming"
	"millrace/replication/quorum"
)

// HighestLevel is the highest feature level that this version supports. A change that a node of the level before would
// misread, or ignore with harm, needs a new level and waits for it; see Image.Level. Only tests assign to it.
var HighestLevel = naming.HighestLevel

// protocolFeatures holds the highest level of each of Kafka's features that select protocols. It is in effect unless a record says otherwise.
var protocolFeatures = map[string]int16{TransactionFeature: 2, GroupFeature: 1, ShareFeature: 2, StreamsFeature: 1}

// TransactionVersion returns the finalized level of TransactionFeature.
func (im *Image) TransactionVersion() int16 { return im.Finalized(TransactionFeature) }

// GroupVersion returns the finalized level of GroupFeature.
func (im *Image) GroupVersion() int16 { return im.Finalized(GroupFeature) }

// ShareVersion returns the finalized level of ShareFeature.
func (im *Image) ShareVersion() int16 { return im.Finalized(ShareFeature) }

// StreamsVersion returns the finalized level of StreamsFeature.
func (im *Image) StreamsVersion() int16 { return im.Finalized(StreamsFeature) }

// Finalized returns the level of any feature that is in effect.
func (im *Image) Finalized(feature string) int16 {
	if feature == LevelFeature {
		return im.Level()
	}
	if level, recorded := im.Features[feature]; recorded {
		return level
	}
	return protocolFeatures[feature]
}

// Level returns the cluster's feature level. A single node has the highest one without a record, because Apache Kafka
// refuses a metadata log with a feature that it does not know.
func (im *Image) Level() int16 {
	if level, ok := im.Features[LevelFeature]; ok {
		return level
	}
	if im.IsSingleNode() {
		return HighestLevel
	}
	return BaseLevel
}

// IsSingleNode reports whether this node is the only voter and the only broker.
func (im *Image) IsSingleNode() bool {
	voters := im.Voters()
	return len(voters) == 1 && voters[0].ID == quorum.NodeID(im.NodeID) && im.Config.Cluster.IsBroker &&
		!slices.ContainsFunc(im.Brokers, func(n Node) bool { return n.ID != im.NodeID })
}

// SupportedLevel returns the highest feature level that a broker with these features supports, or 0 if it names none.
func SupportedLevel(features []BrokerFeature) int16 {
	for _, f := range features {
		if f.Name == LevelFeature {
			return f.Max
		}
	}
	return 0
}

// CheckLevel returns an error if a node that supports the levels up to highest is too old for a cluster.
func CheckLevel(highest, cluster int16) error {
	if cluster <= highest {
		return nil
	}
	return fmt.Errorf("the cluster is at feature level %d, but this node's version of Millrace supports only the levels up to %d; "+
		"install a newer version", cluster, highest)
}
