package cluster

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/net/certs"
	"millrace/tools/test/rig"
)

// rotationInterval is the lifetime of a node's certificate in its key store.
const rotationInterval = 3 * time.Second

// security holds the credentials of a run with --secure. Clients and controllers use mutual TLS, and brokers use SCRAM
// over TLS. The workload is no super user, so the authorizer decides each of its requests.
type security struct {
	dir         string
	network     network
	authorities [2]certs.Authority // they sign the nodes' certificates in turn
	password    string
	nodes       []int32
	// adminKeyStore and workloadKeyStore are for the clients that run in other processes.
	adminKeyStore, workloadKeyStore string

	rotations int
	current   map[int32]certs.Pair
}

func newSecurity(dir string, n network, nodes []int32) (s *security, err error) {
	if _, ok := n.(namespaceNetwork); !ok {
		return nil, errors.New("--secure needs network namespaces, because a proxy cannot tell which node has opened a TLS connection")
	}
	s = &security{dir: dir, network: n, nodes: nodes, password: rand.Text(), current: map[int32]certs.Pair{}}
	for i := range s.authorities {
		if s.authorities[i], err = certs.NewAuthority(fmt.Sprint("authority ", i), expiry()); err != nil {
			return nil, err
		}
	}
	if s.adminKeyStore, err = s.writeKeyStore("admin"); err != nil {
		return nil, err
	}
	if s.workloadKeyStore, err = s.writeKeyStore("workload"); err != nil {
		return nil, err
	}
	err = os.WriteFile(s.trustStore(), slices.Concat(s.authorities[0].CertPEM, s.authorities[1].CertPEM), 0o644)
	return s, errors.Join(err, s.rotate(), s.connectAs("admin"))
}

func expiry() time.Time { return time.Now().Add(48 * time.Hour) }

func (s *security) trustStore() string { return filepath.Join(s.dir, "authorities.pem") }

func (s *security) keyStore(node int32) string {
	return filepath.Join(s.dir, fmt.Sprintf("node%d.pem", node))
}

// brokerListeners returns the listeners of a broker for clients and for other brokers.
func (s *security) brokerListeners(node int32) []string {
	a := s.network.addresses(node)
	host, _, _ := net.SplitHostPort(a.client)
	return []string{"CLIENT://" + a.client, "REPLICATION://" + net.JoinHostPort(host, "9094")}
}

func (s *security) properties(node int32) []string {
	superUsers := "User:CN=admin"
	for _, id := range s.nodes {
		superUsers += fmt.Sprint(";User:CN=node", id)
	}
	return []string{
		"listener.security.protocol.map=CLIENT:SSL,REPLICATION:SASL_SSL,CONTROLLER:SSL",
		"inter.broker.listener.name=REPLICATION",
		"ssl.keystore.location=" + s.keyStore(node),
		"ssl.truststore.location=" + s.trustStore(),
		"ssl.client.auth=required",
		"sasl.enabled.mechanisms=SCRAM-SHA-512",
		"sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512",
		"listener.name.replication.scram-sha-512.sasl.jaas.config=" +
			`org.apache.kafka.common.security.scram.ScramLoginModule required username="broker" password="` + s.password + `";`,
		"authorizer.class.name=" + config.StandardAuthorizer,
		"super.users=" + superUsers,
	}
}

func (s *security) clientConfig(user string) (*tls.Config, error) {
	pair, err := s.authorities[0].Issue(certs.Request{Subject: pkix.Name{CommonName: user}, NotAfter: expiry()})
	roots := s.authorities[0].Pool()
	roots.AddCert(s.authorities[1].TLS.Leaf)
	return &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair.TLS}}, err
}

// connectAs sets the identity of the clients that connect from now on.
func (s *security) connectAs(user string) error {
	config, err := s.clientConfig(user)
	rig.UseTLS(config)
	return err
}

// writeKeyStore writes a user's certificate and key to one PEM file, and returns its path.
func (s *security) writeKeyStore(user string, hosts ...string) (keyStore string, err error) {
	pair, err := s.authorities[0].Issue(certs.Request{Subject: pkix.Name{CommonName: user}, Hosts: hosts, NotAfter: expiry()})
	if err != nil {
		return "", err
	}
	keyStore = filepath.Join(s.dir, user+".pem")
	return keyStore, os.WriteFile(keyStore, pair.Bundle(), 0o600)
}

// adminOptions returns what makes a franz-go client a super user. s may be nil.
func (s *security) adminOptions() ([]kgo.Opt, error) {
	if s == nil {
		return nil, nil
	}
	return s.optionsOf("admin")
}

// optionsOf returns what gives a franz-go client the identity of a user.
func (s *security) optionsOf(user string) ([]kgo.Opt, error) {
	config, err := s.clientConfig(user)
	return []kgo.Opt{kgo.Dialer((&tls.Dialer{Config: config}).DialContext)}, err
}

// adminFlags returns what makes the command line a super user. s may be nil.
func (s *security) adminFlags() []string {
	if s == nil {
		return nil
	}
	return []string{"--tls-ca", s.trustStore(), "--tls-cert", s.adminKeyStore}
}

// peerSettings returns those of a single node at the other end of a mirror. Its certificate is not rotated.
func (s *security) peerSettings(name, addr string) ([]string, error) {
	host, _, _ := net.SplitHostPort(addr)
	keyStore, err := s.writeKeyStore(name, host)
	return []string{
		"listeners=SSL://" + addr, "security.inter.broker.protocol=SSL",
		"ssl.keystore.location=" + keyStore, "ssl.truststore.location=" + s.trustStore(), "ssl.client.auth=required",
		"authorizer.class.name=" + config.StandardAuthorizer, "super.users=User:CN=admin;User:CN=workload;User:CN=" + name,
	}, err
}

// mirrorFlags returns what makes a new mirror log in to its source as the workload. s may be nil.
func (s *security) mirrorFlags(name string) (string, error) {
	if s == nil {
		return "", nil
	}
	path := filepath.Join(s.dir, name+".properties")
	text := fmt.Sprintf("security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location=%s\nssl.keystore.type=PEM\nssl.keystore.location=%s\n",
		s.trustStore(), s.workloadKeyStore)
	return "--source-config " + path, os.WriteFile(path, []byte(text), 0o600)
}

// admitWorkload creates the ACLs of the workload, and gives its identity to the clients that connect from now on.
func (s *security) admitWorkload(ctx context.Context, c *cluster) error {
	req := kmsg.NewPtrCreateACLsRequest()
	allow := func(op kmsg.ACLOperation, of kmsg.ACLResourceType, name string) {
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
			ResourceType: of, ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal: "User:CN=workload", Host: "*", Operation: op, PermissionType: kmsg.ACLPermissionTypeAllow,
		})
	}
	allow(kmsg.ACLOperationAll, kmsg.ACLResourceTypeTopic, "*")
	allow(kmsg.ACLOperationAll, kmsg.ACLResourceTypeGroup, "*")
	allow(kmsg.ACLOperationAll, kmsg.ACLResourceTypeTransactionalId, "*")
	allow(kmsg.ACLOperationAlterConfigs, kmsg.ACLResourceTypeCluster, "kafka-cluster")
	allow(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeCluster, "kafka-cluster")
	resp, err := rig.Ask[*kmsg.CreateACLsResponse](ctx, c.brokers()[0].addr, req)
	if err != nil {
		return err
	}
	for _, r := range resp.Results {
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
			return fmt.Errorf("create an ACL: %w", err)
		}
	}
	if err := s.connectAs("workload"); err != nil {
		return err
	}
	return c.eventually(ctx, func(ctx context.Context) error {
		for _, n := range c.brokers() {
			if _, _, err := rig.Quorum(ctx, n.addr); err != nil { // needs the last of the ACLs
				return err
			}
		}
		return nil
	})
}

// rotate gives every node a new key, and a certificate of the other authority.
func (s *security) rotate() error {
	s.rotations++
	for _, node := range s.nodes {
		host, _, _ := net.SplitHostPort(s.network.addresses(node).client)
		pair, err := s.authorities[s.rotations%2].Issue(certs.Request{
			Subject: pkix.Name{CommonName: fmt.Sprint("node", node)}, Hosts: []string{host}, NotAfter: expiry(),
		})
		if err != nil {
			return err
		}
		path := s.keyStore(node)
		if err := errors.Join(os.WriteFile(path+".new", pair.Bundle(), 0o600), os.Rename(path+".new", path)); err != nil {
			return err
		}
		s.current[node] = pair
	}
	return nil
}

// rotateDuring rotates the certificates while f runs, and then checks that every listener presents the latest one.
// s may be nil.
func (s *security) rotateDuring(ctx context.Context, c *cluster, f func() error) error {
	if s == nil {
		return f()
	}
	done := make(chan error, 1)
	go func() { done <- f() }()
	var failure error
	for tick := time.Tick(rotationInterval); ; {
		select {
		case <-tick:
			failure = errors.Join(failure, s.rotate())
		case err := <-done:
			if err := errors.Join(err, failure, s.rotate()); err != nil {
				return err
			}
			c.timeline.Printf("certificates were rotated %d times", s.rotations-1)
			return c.eventually(ctx, func(ctx context.Context) error { return s.checkCertificates(ctx, c) })
		}
	}
}

func (s *security) checkCertificates(ctx context.Context, c *cluster) error {
	for node, want := range s.current {
		for _, listener := range c.listeners(node) {
			_, addr, _ := strings.Cut(listener, "://")
			conn, err := rig.Dial(ctx, "tcp", addr)
			if err != nil {
				return err
			}
			got := conn.(*tls.Conn).ConnectionState().PeerCertificates[0]
			conn.Close()
			if !got.Equal(want.TLS.Leaf) {
				return fmt.Errorf("%s does not present the latest certificate", addr)
			}
		}
	}
	return nil
}
