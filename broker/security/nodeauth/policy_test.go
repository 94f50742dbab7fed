package nodeauth

import (
	"testing"

	"millrace/broker/base/config"
	"millrace/net/peer"
	"millrace/net/tlsconf"
)

// Many configs for Kafka secure the inter-broker listener alone. A login at the controller listener would be refused.
func TestAPlaintextControllerListenerIsTriedWithoutALoginFirst(t *testing.T) {
	cfg, _, err := config.NewTable().Load(map[string]string{
		"node.id": "1", "process.roles": "broker,controller", "log.dirs": t.TempDir(),
		"controller.quorum.voters":             "1@localhost:9093,2@localhost:9193",
		"controller.listener.names":            "CONTROLLER",
		"listeners":                            "INTERNAL://localhost:9092,CONTROLLER://localhost:9093",
		"listener.security.protocol.map":       "INTERNAL:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
		"inter.broker.listener.name":           "INTERNAL",
		"sasl.enabled.mechanisms":              "PLAIN",
		"sasl.mechanism.inter.broker.protocol": "PLAIN",
		"sasl.jaas.config":                     `org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="secret";`,
	})
	if err != nil {
		t.Fatal(err)
	}
	p, err := New(t.Context(), Options{Config: cfg, TLS: func(string) *tlsconf.Context { return nil }})
	if err != nil {
		t.Fatal(err)
	}
	for name, d := range map[string]peer.Dialer{"control": p.ControlDialer(), "inquiry": p.Inquirer()} {
		if len(d) != 2 || d[0].Login != nil || d[1].User != "node" {
			t.Errorf("%s: %+v", name, d)
		}
	}
}

func TestOnlyASingleNodeStartsWithOAuthBetweenNodes(t *testing.T) {
	for voters, starts := range map[string]bool{"1@localhost:9093": true, "1@localhost:9093,2@localhost:9193": false} {
		cfg, _, err := config.NewTable().Load(map[string]string{
			"node.id": "1", "log.dirs": t.TempDir(), "controller.quorum.voters": voters, "controller.listener.names": "CONTROLLER",
			"listeners":                            "SASL_PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093",
			"sasl.enabled.mechanisms":              "OAUTHBEARER",
			"sasl.mechanism.inter.broker.protocol": "OAUTHBEARER",
			"sasl.oauthbearer.jwks.endpoint.url":   "https://login.example/keys",
			"sasl.oauthbearer.expected.issuer":     "login.example",
			"sasl.oauthbearer.expected.audience":   "brokers",
		})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := New(t.Context(), Options{Config: cfg, TLS: func(string) *tlsconf.Context { return nil }}); (err == nil) != starts {
			t.Errorf("voters %s: %v", voters, err)
		}
	}
}
