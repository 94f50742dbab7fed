package nodeauth

import (
	"net"
	"testing"

	"millrace/broker/base/config"
	"millrace/broker/security/auth"
	"millrace/net/peer"
	"millrace/net/tlsconf"
)

func TestAMigrationAdmitsOnlyThePeersThatWereNodesBefore(t *testing.T) {
	for _, c := range []struct {
		from, superUser string
		admitted        bool
	}{{"10.0.0.2", "User:ANONYMOUS", true}, {"10.0.0.9", "User:ANONYMOUS", false}, {"127.0.0.1", "User:ANONYMOUS", false}, {"10.0.0.2", "User:admin", false}} {
		cfg, _, err := config.NewTable().Load(map[string]string{
			"node.id": "1", "process.roles": "broker,controller", "log.dirs": t.TempDir(), "node.security.migration": "true",
			"authorizer.class.name": config.StandardAuthorizer, "super.users": c.superUser,
			"controller.quorum.voters":             "1@10.0.0.1:9093,2@10.0.0.2:9093",
			"controller.listener.names":            "CONTROLLER",
			"listeners":                            "OLD://10.0.0.1:9092,CONTROLLER://10.0.0.1:9093,INTERNAL://10.0.0.1:9094",
			"listener.security.protocol.map":       "OLD:PLAINTEXT,INTERNAL:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
			"inter.broker.listener.name":           "INTERNAL",
			"sasl.enabled.mechanisms":              "PLAIN",
			"sasl.mechanism.inter.broker.protocol": "PLAIN",
			"sasl.mechanism.controller.protocol":   "PLAIN",
			"sasl.jaas.config":                     `org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="secret";`,
		})
		if err != nil {
			t.Fatal(err)
		}
		p, err := New(t.Context(), Options{Config: cfg, TLS: func(string) *tlsconf.Context { return nil }, Authorizer: auth.New(cfg.Authorization, nil)})
		if err != nil {
			t.Fatal(err)
		}
		for _, listener := range []string{"OLD", "CONTROLLER"} {
			for purpose := peer.Identify; purpose <= peer.RegistryCall; purpose++ {
				err := p.Acceptor(listener).Guard(peer.Applicant{Addr: &net.TCPAddr{IP: net.ParseIP(c.from)}, Purpose: purpose})
				if (err == nil) != c.admitted {
					t.Errorf("%+v for purpose %d on %s: %v", c, purpose, listener, err)
				}
			}
		}
	}
}
