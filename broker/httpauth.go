package broker

import (
	"context"
	"crypto/tls"
	"errors"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/config"
	"millrace/broker/http/gateway"
	"millrace/broker/http/login"
	"millrace/broker/security/auth"
	"millrace/net/sasl"
	"millrace/net/server"
)

// httpTLS returns the TLS configuration of the HTTP server, or nil if it has none.
func (b *Broker) httpTLS() (*tls.Config, error) {
	if !b.config.HTTPUsesTLS() {
		return nil, nil
	}
	settings := b.config.OnListener(config.HTTPListener).TLS()
	if !settings.HasCertificate() {
		return nil, errors.New("http.ssl.enable needs a certificate: set ssl.keystore.location")
	}
	settings.ServesOnly = true
	c, err := b.tls.add(config.HTTPListener, settings)
	if err != nil {
		return nil, err
	}
	return c.Server(), nil
}

// httpLogins returns how the HTTP server checks credentials.
func (b *Broker) httpLogins() login.Options {
	return login.Options{
		Check: b.logInHTTP, FailureDelay: b.config.FailedLoginDelay(),
		Certificate: func(state tls.ConnectionState) (server.Principal, bool) {
			name, err := b.tls.of(config.HTTPListener).Principal(state)
			return server.Principal{Name: server.UserType + name, Mechanism: server.MutualTLS}, err == nil && name != ""
		},
	}
}

func httpClient(id gateway.Identity) server.Client {
	return server.Client{Host: id.Host.String(), Listener: &server.Listener{Name: config.HTTPListener}, Principal: id.Principal}
}

// mayAdminister lets those use the administrative endpoints who may alter the cluster.
func (b *Broker) mayAdminister(id gateway.Identity) bool {
	return b.authorizer.Allowed(httpClient(id), kmsg.ACLOperationAlter, kmsg.ACLResourceTypeCluster, auth.ClusterName)
}

// logInHTTP accepts the passwords and tokens that any of the node's listeners accepts. Unsigned tokens are the exception,
// because their listener may be protected only by its address.
func (b *Broker) logInHTTP(ctx context.Context, from netip.Addr, secret login.Secret) (login.Login, error) {
	mechanism, revoked := sasl.OAuthBearer, func() bool { return false }
	if secret.Token == "" {
		mechanism, revoked = sasl.Plain, b.logins.credentials.watch(secret.User) // before the check, so that no change is missed
	}
	var l *sasl.Login
	var err error = &sasl.Failure{User: secret.User, Reason: "no listener has SASL"}
	for _, name := range b.config.SASLListeners() {
		switch a := b.logins.authenticator(name); {
		case secret.Token == "":
			l, err = a.CheckPassword(ctx, secret.User, secret.Password)
		case a.AcceptsUnsignedTokens():
			err = &sasl.Failure{Reason: "unsigned tokens are not accepted over HTTP"}
		default:
			l, err = a.CheckBearer(ctx, secret.Token)
		}
		if err == nil {
			b.logins.count(config.HTTPListener, mechanism, loginSucceeded)
			return login.Login{Principal: l.Principal, Expires: l.Expires, Revoked: revoked}, nil
		}
	}
	b.logins.failed(httpClient(gateway.Identity{Principal: server.Anonymous, Host: from}), mechanism, err)
	return login.Login{}, err
}

// reportRefusedVisitor logs, counts and audits a failed login with the generated password like any other.
func (b *Broker) reportRefusedVisitor(from netip.Addr, user string) {
	failure := &sasl.Failure{User: user, Reason: "not the user and password that the node has printed at its start"}
	b.logins.failed(httpClient(gateway.Identity{Principal: server.Anonymous, Host: from}), sasl.Plain, failure)
}

// knowsHTTPHost reports whether a DNS name is one of this node's.
func (b *Broker) knowsHTTPHost(name string) bool {
	if b.config.HTTPUsesTLS() && b.tls.of(config.HTTPListener).Certificate().VerifyHostname(name) == nil {
		return true
	}
	return slices.ContainsFunc(b.config.HTTPHosts(), func(host string) bool { return strings.EqualFold(host, name) })
}
