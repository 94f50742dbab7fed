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
	b, _, err := core.Load(clusterNode(nil))
	if err != nil {
		t.Fatal(err)
	}
	c := b.Cluster
	if c.Standalone() || c.ControllerListener != "127.0.0.1:9093" || c.InterBrokerListener != "REPLICATION" ||
		len(c.Voters) != 3 || c.Voters[2] != (Voter{3, "[::1]:9093"}) || len(b.Listeners) != 2 {
		t.Errorf("cluster %+v, listeners %+v", c, b.Listeners)
	}
	if b, _, err = core.Load(nil); err != nil || !b.Cluster.Standalone() || len(b.Cluster.Voters) != 1 {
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
	} {
		if _, _, err := core.Load(clusterNode(map[string]string{c.key: c.value})); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s=%s: error %v, want %q", c.key, c.value, err, c.want)
		}
	}
}

func TestHeartbeatsAreFrequentEnoughToKeepTheSession(t *testing.T) {
	brokerOnly := map[string]string{"process.roles": "broker", "node.id": "9"}
	for _, c := range []struct {
		role               map[string]string
		heartbeat, session string
		wantMs             int64
		warned             bool
	}{
		{nil, "2000", "", 250, true},
		{nil, "2000", "9000", 2000, false},
		{nil, "", "300", 50, false},
		{brokerOnly, "3000", "60000", 250, true}, // the controllers may have the default session
		{brokerOnly, "500", "60000", 500, false},
	} {
		changes := map[string]string{"broker.heartbeat.interval.ms": c.heartbeat, "broker.session.timeout.ms": c.session}
		maps.DeleteFunc(changes, func(_, value string) bool { return value == "" })
		maps.Copy(changes, c.role)
		b, warnings, err := core.Load(clusterNode(changes))
		if err != nil {
			t.Fatalf("%v: %v", changes, err)
		}
		if got := b.Cluster.HeartbeatInterval.Milliseconds(); got != c.wantMs || warnsOf(warnings, "broker.heartbeat.interval.ms") != c.warned {
			t.Errorf("%v: every %d ms, with the warnings %v", changes, got, warnings)
		}
	}
}

// The settings are those of the sample files in Apache Kafka's config directory, with a static quorum.
func TestKafkasSampleNodesAreAccepted(t *testing.T) {
	const shared = `
controller.quorum.voters=1@localhost:9093
controller.quorum.bootstrap.servers=localhost:9093
controller.listener.names=CONTROLLER
num.network.threads=3
num.io.threads=8
num.partitions=1
offsets.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
transaction.state.log.min.isr=1
`
	const broker = `
inter.broker.listener.name=PLAINTEXT
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL
`
	for _, c := range []struct{ file, own, interBroker, controller string }{
		{"server.properties", broker + `
process.roles=broker,controller
node.id=1
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093`, "PLAINTEXT", ":9093"},
		{"broker.properties", broker + `
process.roles=broker
node.id=2
listeners=PLAINTEXT://localhost:9092
advertised.listeners=PLAINTEXT://localhost:9092`, "PLAINTEXT", ""},
		{"controller.properties", `
process.roles=controller
node.id=1
listeners=CONTROLLER://:9093
advertised.listeners=CONTROLLER://localhost:9093`, "", ":9093"},
	} {
		props, err := ParseProperties(strings.NewReader(shared + c.own))
		if err != nil {
			t.Fatal(err)
		}
		b, _, err := core.Load(props)
		if err != nil {
			t.Errorf("%s: %v", c.file, err)
		} else if got := b.Cluster; got.InterBrokerListener != c.interBroker || got.ControllerListener != c.controller {
			t.Errorf("%s: %+v", c.file, got)
		}
	}
}

func TestBootstrapServersNameTheClusterToJoin(t *testing.T) {
	for servers, want := range map[string]int{"localhost:9093": 0, "localhost:9193": 1, "other:9093": 1, "localhost:9093,other:9093": 2} {
		b, _, err := core.Load(map[string]string{JoinKey: servers, "listeners": "PLAINTEXT://:9092,CONTROLLER://:9093",
			"controller.listener.names": "CONTROLLER"})
		if err != nil || len(b.Cluster.Join) != want || b.Cluster.Standalone() != (want == 0) {
			t.Fatalf("%s: %+v, %v", servers, b, err)
		}
		if want == 0 {
			continue
		}
		b, err = b.AsMember(7, nil, "10.0.0.7")
		if err != nil || b.NodeID != 7 || b.Listeners[0].AdvertisedHost != "10.0.0.7" || b.Cluster.ControllerAddress != "10.0.0.7:9093" {
			t.Errorf("%s as a member: %+v, %v", servers, b, err)
		}
	}
}

func TestKafkasSampleControllersAreTheFirstVoterAndOpenTheirListener(t *testing.T) {
	for roles, listeners := range map[string]string{"controller": "CONTROLLER://:9093", "broker,controller": "PLAINTEXT://:9092,CONTROLLER://:9093"} {
		props := map[string]string{
			JoinKey: "CONTROLLER://localhost:9093,127.0.0.1:9093", "process.roles": roles, "listeners": listeners,
			"advertised.listeners": "CONTROLLER://localhost:9093", "controller.listener.names": "CONTROLLER",
		}
		b, _, err := core.Load(props)
		if err != nil {
			t.Fatalf("%s: %v", roles, err)
		}
		if c := b.Cluster; !c.ListsOnly(1) || c.Voters[0].Address != "localhost:9093" || c.ControllerListener != ":9093" || !NamesOnlyItself(props) {
			t.Errorf("%s: %+v", roles, c)
		}
		if b, err = b.AsMember(1, []string{"localhost:9093"}, ""); err != nil || len(b.Cluster.Voters) > 0 {
			t.Errorf("%s could found a cluster although it is a member: %+v, %v", roles, b, err)
		}
	}
}

func TestANodeBoundToAllInterfacesAdvertisesItsListedName(t *testing.T) {
	for advertised, want := range map[string]string{"": "b.example:9093", ",CONTROLLER://localhost:9093": "b.example:9093", ",CONTROLLER://own:1": "own:1"} {
		b, _, err := core.Load(map[string]string{
			JoinKey: "a.example:9093,b.example:9093", "node.id": "2", "controller.listener.names": "CONTROLLER",
			"listeners": "PLAINTEXT://0.0.0.0:9092,CONTROLLER://0.0.0.0:9093", "advertised.listeners": "PLAINTEXT://:9092" + advertised,
		})
		if err != nil {
			t.Fatal(err)
		}
		b = b.WithOwnEntry("b.example:9093")
		founder, err := b.AsFounder([]string{"1@a.example:9093", "2@b.example:9093"})
		if err != nil {
			t.Fatal(err)
		}
		member, err := b.AsMember(2, nil, "10.0.0.2")
		if err != nil {
			t.Fatal(err)
		}
		for _, b := range []*Broker{founder, member} {
			if b.Cluster.ControllerAddress != want || b.Listeners[0].AdvertisedHost != "b.example" {
				t.Errorf("with %q: %+v, %+v", advertised, b.Cluster, b.Listeners)
			}
		}
	}
}

func TestBadDynamicQuorumSettingsAreExplained(t *testing.T) {
	for _, c := range []struct{ key, value, want string }{
		{JoinKey, "1@a:9093", "only controller.quorum.voters takes node IDs"},
		{"inter.broker.listener.name", "MISTYPED", "must name one of listeners"},
	} {
		props := clusterNode(map[string]string{"controller.quorum.voters": "", JoinKey: "a:9093,b:9093"})
		props[c.key] = c.value
		if _, _, err := core.Load(props); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s=%s: error %v, want %q", c.key, c.value, err, c.want)
		}
	}
}

func TestWhichNodesMayReplaceAMember(t *testing.T) {
	for name, c := range map[string]struct {
		props map[string]string
		want  bool
	}{
		"on loopback":            {map[string]string{"listeners": "PLAINTEXT://127.0.0.1:9092"}, false},
		"advertised to others":   {map[string]string{"listeners": "PLAINTEXT://:9092", "advertised.listeners": "PLAINTEXT://kafka:9092"}, true},
		"its own bootstrap list": {map[string]string{"listeners": "PLAINTEXT://127.0.0.1:9092,C://127.0.0.1:9093", "controller.listener.names": "C", JoinKey: "127.0.0.1:9093"}, true},
	} {
		if b, _, err := core.Load(c.props); err != nil || b.MayReplaceAMember() != c.want {
			t.Errorf("%s: want %v, with the error %v", name, c.want, err)
		}
	}
}

func TestNamesOnlyItselfToleratesInvalidValues(t *testing.T) {
	for key, value := range map[string]string{"listeners": "PLAINTEXT://:9092,", "process.roles": "${env:ROLES}", JoinKey: "a:1,,b:1"} {
		if NamesOnlyItself(map[string]string{key: value}) {
			t.Errorf("%s=%s names the node", key, value)
		}
	}
}
