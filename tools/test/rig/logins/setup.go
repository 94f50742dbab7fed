package logins

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/certs"
	"millrace/net/kerberos"
	"millrace/net/kerberos/kdctest"
	"millrace/tools/test/rig"
)

const (
	// User is the name of every client that has an identity.
	User = "client"
	// Admin is a super user without credentials.
	Admin    = "admin"
	password = "client-secret"
	// The files in a Setup's directory.
	caFile, nodeKeystore                     = "ca.pem", "node.pem"
	certificateFile, keyFile, clientKeystore = "client.crt", "client.key", "client.pem"
)

// Setup is the security configuration of a cluster.
type Setup struct {
	// Stranger has a valid Kerberos principal that no rule maps to a user. It is nil unless a listener uses GSSAPI.
	Stranger *kerberos.Initiator

	cluster   *rig.Cluster
	dir       string
	authority certs.Authority
	client    certs.Pair
	provider  *provider
	kdc       *kdctest.KDC // nil unless a listener uses GSSAPI
	// protocols are the entries of listener.security.protocol.map.
	protocols []string
}

// Prepare writes certificates to dir, starts the OAuth provider and configures the nodes. The caller must call Close.
func Prepare(cluster *rig.Cluster, dir string) (s *Setup, err error) {
	s = &Setup{cluster: cluster, dir: dir, protocols: []string{"PLAINTEXT:PLAINTEXT", "CONTROLLER:PLAINTEXT"}}
	if err := s.writeCertificates(); err != nil {
		return nil, err
	}
	if s.provider, err = startProvider(); err != nil {
		return nil, err
	}
	cluster.Set(
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS;User:"+Admin,
		"ssl.keystore.type=PEM", "ssl.keystore.location="+s.path(nodeKeystore),
		"ssl.truststore.type=PEM", "ssl.truststore.location="+s.path(caFile),
		"delegation.token.secret.key="+rand.Text(),
	)
	return s, nil
}

// Close stops the OAuth provider and the KDC.
func (s *Setup) Close() {
	s.provider.Close()
	if s.kdc != nil {
		s.kdc.Stop()
	}
}

func (s *Setup) path(file string) string { return filepath.Join(s.dir, file) }

func (s *Setup) writeCertificates() (err error) {
	expires := time.Now().Add(24 * time.Hour)
	if s.authority, err = certs.NewAuthority("test authority", expires); err != nil {
		return err
	}
	node, err := s.authority.Issue(certs.Request{Subject: pkix.Name{CommonName: "node"}, Hosts: []string{"127.0.0.1"}, NotAfter: expires})
	if err != nil {
		return err
	}
	s.client, err = s.authority.Issue(certs.Request{Subject: pkix.Name{CommonName: User}, NotAfter: expires})
	for file, content := range map[string][]byte{
		caFile: s.authority.CertPEM, nodeKeystore: node.Bundle(),
		certificateFile: s.client.CertPEM, keyFile: s.client.KeyPEM, clientKeystore: s.client.Bundle(),
	} {
		err = errors.Join(err, os.WriteFile(s.path(file), content, 0o600))
	}
	return err
}

// Listen adds a listener with the given name and method to every node.
func (s *Setup) Listen(name string, m Method) (l Login, err error) {
	l.Method = m
	if l.Brokers, err = s.cluster.AddListener(name); err != nil {
		return l, err
	}
	s.protocols = append(s.protocols, name+":"+m.Protocol)
	s.cluster.Set("listener.security.protocol.map=" + strings.Join(s.protocols, ","))
	prefix := "listener.name." + strings.ToLower(name) + "."
	if strings.HasSuffix(m.Protocol, "SSL") {
		l.CA, l.TLS = s.path(caFile), &tls.Config{RootCAs: s.authority.Pool()}
	}
	if m.ClientCertificate {
		l.Certificate, l.Key, l.Keystore = s.path(certificateFile), s.path(keyFile), s.path(clientKeystore)
		l.TLS.Certificates = []tls.Certificate{s.client.TLS}
		s.cluster.Set(prefix + "ssl.client.auth=required")
	}
	if m.Mechanism == GSSAPI {
		return l, s.useKerberos(prefix, &l)
	}
	if m.Mechanism != "" {
		l.User, l.Password = User, password
		s.cluster.Set(prefix+"sasl.enabled.mechanisms="+m.Mechanism,
			prefix+strings.ToLower(m.Mechanism)+".sasl.jaas.config="+m.LoginModule()+" required;")
	}
	if m.Mechanism == OAuthBearer {
		s.cluster.Set(prefix+"oauthbearer.sasl.server.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler",
			"sasl.oauthbearer.jwks.endpoint.url="+s.provider.URL+"/jwks",
			"sasl.oauthbearer.expected.issuer="+s.provider.URL, "sasl.oauthbearer.expected.audience="+audience)
		l.TokenURL = s.provider.URL + "/token"
		l.Token, err = s.provider.token(time.Now().Add(tokenLifetime))
	}
	return l, err
}

// ExpiredToken returns a token that was valid until an hour ago.
func (s *Setup) ExpiredToken() (string, error) { return s.provider.token(time.Now().Add(-time.Hour)) }

// Enroll stores the SCRAM credentials of User and then the ACLs, and waits until every node has them.
func (s *Setup) Enroll(ctx context.Context, acls ...*kadm.ACLBuilder) error {
	created := 0
	err := rig.WithAdmin(s.cluster.Bootstrap(), func(adm *kadm.Client) error {
		for _, mechanism := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} { // a request may name a user once
			altered, err := adm.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: User, Mechanism: mechanism, Iterations: 4096, Password: password}})
			if err := errors.Join(err, altered.Error()); err != nil {
				return fmt.Errorf("create user %s: %w", User, err)
			}
		}
		for _, b := range acls {
			results, err := adm.CreateACLs(ctx, b)
			for _, r := range results {
				err = errors.Join(err, r.Err)
			}
			if err != nil {
				return fmt.Errorf("create ACLs: %w", err)
			}
			created += len(results)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return rig.Eventually(ctx, s.cluster, func(ctx context.Context) error { return s.checkACLs(ctx, created) })
}

// checkACLs returns an error unless every node has the given number of ACLs.
func (s *Setup) checkACLs(ctx context.Context, want int) error {
	all := &kmsg.DescribeACLsRequest{ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny}
	for _, n := range s.cluster.Nodes {
		described, err := rig.Ask[*kmsg.DescribeACLsResponse](ctx, n.Addr, all)
		if err != nil {
			return err
		}
		have := 0
		for _, r := range described.Resources {
			have += len(r.ACLs)
		}
		if have != want {
			return fmt.Errorf("%s has %d of %d ACLs", n.Addr, have, want)
		}
	}
	return nil
}
