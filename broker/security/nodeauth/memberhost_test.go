package nodeauth

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"testing"

	"millrace/broker/base/config"
	"millrace/broker/security/auth"
	"millrace/net/certs"
	"millrace/net/certs/certstest"
	"millrace/net/peer"
	"millrace/net/tlsconf"
)

func TestWithoutAnAuthorizerTheCertificateOfAMembersHostIsANode(t *testing.T) {
	ca := certstest.New(t)
	for _, authorizer := range []string{"", config.StandardAuthorizer} {
		cfg, _, err := config.NewTable().Load(map[string]string{
			"node.id": "1", "log.dirs": t.TempDir(), "authorizer.class.name": authorizer, "controller.listener.names": "CONTROLLER",
			"controller.quorum.voters":                  "1@ash.example:9093,2@birch.example:9093,3@10.0.0.3:9093,4@localhost:9093",
			"listeners":                                 "SSL://:9092,CONTROLLER://:9093",
			"listener.security.protocol.map":            "SSL:SSL,CONTROLLER:SSL",
			"ssl.client.auth":                           "required",
			"ssl.keystore.location":                     ca.Node("ash", "ash.example").File,
			"ssl.truststore.location":                   ca.File,
			"connection.failed.authentication.delay.ms": "0",
		})
		if err != nil {
			t.Fatal(err)
		}
		secured, err := tlsconf.Load(cfg.OnListener("SSL").TLS())
		if err != nil {
			t.Fatal(err)
		}
		p, err := New(t.Context(), Options{Config: cfg, TLS: func(string) *tlsconf.Context { return secured }, Authorizer: auth.New(cfg.Authorization, nil)})
		if err != nil {
			t.Fatal(err)
		}
		p.SetMembers(func() []string { return []string{"cedar.example:9092"} })
		for _, c := range []struct {
			name   string
			hosts  []string
			member bool
		}{
			{"birch", []string{"birch.example"}, true},
			{"birch.example", nil, true},
			{"third", []string{"10.0.0.3"}, true},
			{"cedar", []string{"cedar.example"}, true},
			{"birch.example", []string{"shop.example"}, false},
			{"shop", []string{"*.example", "localhost", "127.0.0.1"}, false},
		} {
			issued := ca.Identity(certs.Request{Subject: pkix.Name{CommonName: c.name}, Hosts: c.hosts})
			pair, err := tls.LoadX509KeyPair(issued.File, issued.File)
			if err != nil {
				t.Fatal(err)
			}
			state := &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{pair.Leaf}}}
			err = p.Acceptor("SSL").Guard(peer.Applicant{Addr: &net.TCPAddr{IP: net.IPv4(10, 0, 0, 9)}, TLS: state})
			if want := c.member && authorizer == ""; (err == nil) != want {
				t.Errorf("%+v with the authorizer %q: %v", c, authorizer, err)
			}
		}
	}
}
