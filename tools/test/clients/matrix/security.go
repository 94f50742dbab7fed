package matrix

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/tools/test/rig/logins"
)

// methods are the values of --security.
var methods = map[string]logins.Method{
	"tls":      {Protocol: "SSL"},
	"mtls":     {Protocol: "SSL", ClientCertificate: true},
	"scram":    {Protocol: "SASL_SSL", Mechanism: logins.SCRAM512},
	"oauth":    {Protocol: "SASL_SSL", Mechanism: logins.OAuthBearer},
	"kerberos": {Protocol: "SASL_SSL", Mechanism: logins.GSSAPI},
}

// withoutKerberos maps the clients that cannot use Kerberos here to the reasons.
var withoutKerberos = map[string]string{
	"confluent-kafka":     "its wheel has a librdkafka without GSSAPI; kcat has one with it",
	"franz-go":            "its GSSAPI mechanism is a module of its own",
	"kafka-go":            "has no GSSAPI mechanism",
	"kafkajs":             "has no GSSAPI mechanism",
	"@platformatic/kafka": "needs a native module for GSSAPI",
	"aiokafka":            "needs a native module for GSSAPI",
	"kafka-python":        "needs a native module for GSSAPI",
}

var (
	// securedPhases are the default phases of a secured run.
	securedPhases = []string{"write", "read", "groups", "share", "transactions", "access", "security-tools"}
	// securedCodecs keep a secured run short. They cover producers without and with idempotence.
	securedCodecs = []string{"none", "lz4"}
)

// forbiddenTopic is the topic that an ACL denies to the clients.
const forbiddenTopic = "forbidden"

// secure starts the cluster with a listener for the method of --security, and leaves out the clients that do not
// support it. The caller must close m.setup if it is set.
func (m *matrix) secure(ctx context.Context) (err error) {
	method, ok := methods[m.security]
	if !ok || m.cluster == nil {
		return fmt.Errorf("--security takes any of %v, and cannot be combined with --brokers", slices.Sorted(maps.Keys(methods)))
	}
	if m.setup, err = logins.Prepare(m.cluster, m.dir); err != nil {
		return err
	}
	login, err := m.setup.Listen("CLIENTS", method)
	if err != nil {
		return err
	}
	m.login = &login
	if method.Mechanism == logins.GSSAPI {
		if err := errors.Join(os.Setenv("KRB5_CONFIG", login.Krb5Conf), os.Setenv("KRB5CCNAME", login.TicketCache)); err != nil {
			return err
		}
	}
	m.clients = slices.DeleteFunc(m.clients, func(c client) bool {
		reason, unsupported := c.unsupported[m.security]
		if method.Mechanism == logins.GSSAPI {
			reason, unsupported = withoutKerberos[c.name]
		}
		if unsupported {
			m.report.unsupported = append(m.report.unsupported, fmt.Sprintf("%s with %s: %s", c.name, m.security, reason))
		}
		return unsupported
	})
	for i := range m.clients {
		m.clients[i].codecs = securedCodecs
	}
	if err := m.cluster.Start(ctx); err != nil {
		return err
	}
	// These are the rights that Kafka's documentation asks for. Describe follows from them.
	user := method.Principal()
	acl := func() *kadm.ACLBuilder { return kadm.NewACLs().ResourcePatternType(kadm.ACLPatternLiteral) }
	return m.setup.Enroll(ctx,
		acl().Allow(user).Topics("*").Operations(kadm.OpRead, kadm.OpWrite),
		acl().Allow(user).Groups("*").Operations(kadm.OpRead),
		acl().Allow(user).TransactionalIDs("*").Operations(kadm.OpWrite),
		acl().Deny(user).Topics(forbiddenTopic).Operations(kadm.OpAll))
}

// restricted reports whether the clients have an identity, and so only the rights that secure has granted.
func (m *matrix) restricted() bool {
	return m.login != nil && (m.login.ClientCertificate || m.login.Mechanism != "")
}

// access shows that the other phases did not pass because the listener lets everybody do everything.
func (m *matrix) access(ctx context.Context) error {
	if m.login == nil {
		return nil
	}
	if err := m.createTopics(ctx, 1, forbiddenTopic); err != nil {
		return err
	}
	refused := func(name string, change func(*logins.Login), want error) {
		l := *m.login
		change(&l)
		m.report.cell("refuses "+name, "", wantRefusal(ctx, l, want))
	}
	refused("a client without TLS", func(l *logins.Login) { l.TLS = nil }, nil)
	if m.restricted() {
		refused("a topic that an ACL denies", func(*logins.Login) {}, kerr.TopicAuthorizationFailed)
		refused("a client without an identity", func(l *logins.Login) {
			l.Mechanism, l.TLS = "", l.TLS.Clone()
			l.TLS.Certificates = nil
		}, nil)
	}
	switch m.login.Mechanism {
	case logins.SCRAM512:
		refused("a wrong password", func(l *logins.Login) { l.Password = "wrong" }, kerr.SaslAuthenticationFailed)
	case logins.GSSAPI:
		refused("a principal without a rule", func(l *logins.Login) { l.Kerberos = m.setup.Stranger }, kerr.SaslAuthenticationFailed)
	case logins.OAuthBearer:
		expired, err := m.setup.ExpiredToken()
		if err != nil {
			return err
		}
		refused("an expired token", func(l *logins.Login) { l.Token = expired }, kerr.SaslAuthenticationFailed)
	}
	return nil
}

// wantRefusal asks for the metadata of forbiddenTopic. If want is nil, the request must get no response.
func wantRefusal(ctx context.Context, l logins.Login, want error) error {
	cl, err := kgo.NewClient(l.Options()...)
	if err != nil {
		return err
	}
	defer cl.Close()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: new(forbiddenTopic)}}
	resp, err := req.RequestWith(ctx, cl.SeedBrokers()[0])
	if err != nil && want == nil {
		return nil
	}
	if err == nil {
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
	if want == nil {
		return fmt.Errorf("got a response with the error %v", err)
	}
	if !errors.Is(err, want) {
		return fmt.Errorf("got the error %v, want %v", err, want)
	}
	return nil
}
