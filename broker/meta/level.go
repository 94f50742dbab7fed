package meta

import (
	"fmt"
	"slices"

	"millrace/replication/quorum"
)

// LevelFeature is the feature (KIP-584) whose level says what nodes may write to the metadata log and send to each other.
// Nodes of different versions can form a cluster as long as each supports its level.
const LevelFeature = "millrace.version"

// The feature levels. A change that an older node would misread, or ignore with harm, needs a new one.
const (
	// LevelReplication is that of the first versions with clusters, which do not know the feature.
	LevelReplication int16 = 1
	// LevelGrowth adds reassignments, joining nodes, changes of the voters and the goals of the balancer.
	LevelGrowth int16 = 2
	// LevelTransactions adds transactions, and the calls between brokers that they need.
	LevelTransactions int16 = 3

	HighestLevel = LevelTransactions
)

// TransactionFeature is Kafka's feature that selects the transaction protocol. Level 1 has flexible records in
// __transaction_state, and with level 2 clients get a new epoch for each transaction (KIP-890).
const (
	TransactionFeature              = "transaction.version"
	HighestTransactionVersion int16 = 2
)

// TransactionVersion returns the finalized level of TransactionFeature. It is the highest unless a record says
// otherwise, so a cluster gets it together with LevelTransactions, and a single node with a new program.
func (im *Image) TransactionVersion() int16 {
	if im.Level() < LevelTransactions {
		return 0
	}
	if level, ok := im.Features[TransactionFeature]; ok {
		return level
	}
	return HighestTransactionVersion
}

// Finalized returns the level of any feature that is in effect.
func (im *Image) Finalized(feature string) int16 {
	switch feature {
	case LevelFeature:
		return im.Level()
	case TransactionFeature:
		return im.TransactionVersion()
	}
	return im.Features[feature]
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
	return LevelReplication
}

// LevelRefusal returns the message that refuses an action, such as "Reassigning partitions", which needs a higher level
// than the cluster has. It returns "" if the level is high enough.
func (im *Image) LevelRefusal(level int16, action string) string {
	if im.Level() >= level {
		return ""
	}
	return fmt.Sprintf("%s needs feature level %d, but the cluster is at level %d. "+
		"Upgrade all nodes, and then run millrace cluster upgrade.", action, level, im.Level())
}

// IsSingleNode reports whether this node is the only voter and the only broker.
func (im *Image) IsSingleNode() bool {
	voters := im.Voters()
	return len(voters) == 1 && voters[0].ID == quorum.NodeID(im.NodeID) && im.Config.Cluster.IsBroker &&
		!slices.ContainsFunc(im.Brokers, func(n Node) bool { return n.ID != im.NodeID })
}

// HighestLevel returns the highest feature level that the broker supports.
func (info BrokerInfo) HighestLevel() int16 {
	for _, f := range info.Features {
		if f.Name == LevelFeature {
			return f.Max
		}
	}
	return LevelReplication
}

// CheckLevel returns an error if a node that supports the levels up to highest is too old for a cluster.
func CheckLevel(highest, cluster int16) error {
	if cluster <= highest {
		return nil
	}
	return fmt.Errorf("the cluster is at feature level %d, but this node's version of Millrace supports only the levels up to %d; "+
		"install a newer version", cluster, highest)
}
