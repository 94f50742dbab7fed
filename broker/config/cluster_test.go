package config

import (
	"maps"
	"strings"
	"testing"
)

// clusterNode returns the properties of one of three combined nodes, with the given changes.
func clusterNode(changes map[string]string) map[string]string {
	props := map[string]string{
		"node.id":                   "2",
		"listeners":                 "CLIENT://127.0.0.1:9092,REPLICATION://127.0.0.1:9094,CONTROLLER://127.0.0.1:9093",
		"controller.listener.names": "CONTROLLER",
		"controller.quorum.voters":  "1@a:9093,2@b:9093,3@[::1]:9093",

		"listener.security.protocol.map": "CLIENT:PLAINTEXT,REPLICATION:PLAINTEXT",
		"inter.broker.listener.name":     "replication",
	}
	maps.Copy(props, changes)
	return props
}

func TestClusterSettings(t *testing.T) {
	b, _, err := Load(clusterNode(nil))
	if err != nil {
		t.Fatal(err)
	}
	c := b.Cluster
	if c.Standalone() || c.ControllerListener != "127.0.0.1:9093" || c.InterBrokerListener != "REPLICATION" ||
		len(c.Voters) != 3 || c.Voters[2] != (Voter{3, "[::1]:9093"}) || len(b.Listeners) != 2 {
		t.Errorf("cluster %+v, listeners %+v", c, b.Listeners)
	}
	if b, _, err = Load(nil); err != nil || !b.Cluster.Standalone() || len(b.Cluster.Voters) != 1 {
		t.Errorf("default: %+v, %v", b.Cluster, err)
	}
}

func TestBadClusterSettingsAreExplained(t *testing.T) {
	for _, c := range []struct{ key, value, want string }{
		{"controller.quorum.voters", "1@a:9093,3@c:9093", "must include this node"},
		{"controller.quorum.voters", "2@b:9093,2@c:9093", "listed twice"},
		{"controller.quorum.voters", "b:9093", "not ID@HOST:PORT"},
		{"process.roles", "broker", "must not include this node"},
		{"process.roles", "controller", "without the broker role"},
		{"listeners", "REPLICATION://127.0.0.1:9094", "a controller needs a listener"},
		{"inter.broker.listener.name", "CONTROLLER", "not a controller listener"},
		{"listener.security.protocol.map", "CLIENT:PLAINTEXT,REPLICATION:PLAINTEXT,CONTROLLER:SSL", "supports only PLAINTEXT"},
		{"broker.heartbeat.interval.ms", "2000", "at most half of broker.session.timeout.ms"},
	} {
		if _, _, err := Load(clusterNode(map[string]string{c.key: c.value})); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s=%s: error %v, want %q", c.key, c.value, err, c.want)
		}
	}
}
