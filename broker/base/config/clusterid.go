package config

import (
	"fmt"
	"regexp"
)

// ClusterIDKey is the config that takes the place of kafka-storage's --cluster-id.
const ClusterIDKey = "cluster.id"

// isClusterID matches the IDs that meta.properties holds without escapes. Kafka too takes more than UUIDs.
var isClusterID = regexp.MustCompile(`^[ -\[\]-~]{0,255}$`).MatchString

func clusterIDBound(o *Option, v any) error {
	if !isClusterID(v.(string)) {
		return refuse(o, v, "must be at most 255 printable ASCII characters, without a backslash")
	}
	return nil
}

// ClusterID returns cluster.id, or "" if any ID will do.
func (b *Broker) ClusterID() string { return b.str(ClusterIDKey) }

// CheckClusterID returns an error if cluster.id is set to another ID than the one that owner has.
func (b *Broker) CheckClusterID(id, owner string) error {
	if own := b.ClusterID(); own != "" && own != id {
		return fmt.Errorf("%s (the variable CLUSTER_ID, KAFKA_CLUSTER_ID or KAFKA_KRAFT_CLUSTER_ID) is %q, but %s the cluster %q; "+
			"if that is the right cluster, set its ID or remove the setting", ClusterIDKey, own, owner, id)
	}
	return nil
}
