package environment

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"millrace/broker/base/config"
)

const zooKeeperRemedy = "zookeeper.connect is set (KAFKA_ZOOKEEPER_CONNECT), but Millrace does not use ZooKeeper, and %s. " +
	"For a single broker, remove that setting. For a cluster, give each node KAFKA_NODE_ID, KAFKA_PROCESS_ROLES=broker,controller, " +
	"KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER, a listener of that name and KAFKA_CONTROLLER_QUORUM_VOTERS; see docs/containers.md"

// replicaCounts lists the configs that show that a set-up has several brokers.
var replicaCounts = []string{
	"default.replication.factor", "offsets.topic.replication.factor", "transaction.state.log.replication.factor", "min.insync.replicas",
}

// usesZooKeeper reports whether only ZooKeeper would tell the node about other nodes.
func (r *resolver) usesZooKeeper() bool {
	return r.get("zookeeper.connect") != "" && r.get(votersKey) == "" && r.get(config.JoinKey) == ""
}

// checkZooKeeper lets at most one broker of a set-up for ZooKeeper start, because each would found a cluster of its own.
// A node cannot see the others, but only one has the ID 1. Without IDs, a broker that advertises nothing but
// localhost:9092 is alone.
func (r *resolver) checkZooKeeper() error {
	if !r.usesZooKeeper() {
		return nil
	}
	for _, key := range replicaCounts {
		if n, _ := strconv.Atoi(r.get(key)); n > 1 {
			return fmt.Errorf(zooKeeperRemedy, key+" shows that there are several brokers, which would not find each other")
		}
	}
	id := cmp.Or(r.get("node.id"), r.get("broker.id"))
	onlyLocal := slices.Contains([]string{"PLAINTEXT://localhost:9092", "PLAINTEXT://127.0.0.1:9092"}, r.get("advertised.listeners"))
	if id != "1" && (id != "" || !onlyLocal) {
		return fmt.Errorf(zooKeeperRemedy, "this broker, whose ID is not 1, may be one of several, which would not find each other")
	}
	r.warn("running as a SINGLE NODE without ZooKeeper, whose topics, users and ACLs are not read; for a cluster, set " + votersKey)
	return nil
}
