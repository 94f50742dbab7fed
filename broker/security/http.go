package security

import (
	"context"
	"crypto/tls"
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

// HTTP checks the callers of the HTTP port against the users and the ACLs of the node.
type HTTP struct {
	Config     *config.Broker
	TLS        *TLS
	Logins     *Logins
	Authorizer *auth.Authorizer // may be nil
	// IsOwnUser reports whether this node has a user name at other nodes.
	IsOwnUser func(user string) bool
}

// LoginOptions returns how the HTTP server checks credentials.
func (h HTTP) LoginOptions() login.Options {
	return login.Options{
		Check: h.logIn, FailureDelay: h.Config.FailedLoginDelay(), SessionChanged: h.auditSession,
		Certificate: func(state tls.ConnectionState) (server.Principal, bool) {
			name, err := h.TLS.Of(config.HTTPListener).Principal(state)
			return server.Principal{Name: server.UserType + name, Mechanism: server.MutualTLS}, err == nil && name != ""
		},
	}
}

func httpClient(id gateway.Identity) server.Client {
	return server.Client{Host: id.Host.String(), Listener: &server.Listener{Name: config.HTTPListener}, Principal: id.Principal}
}

// MayAdminister reports whether a caller may use the administrative endpoints, which needs Alter on the cluster.
func (h HTTP) MayAdminister(id gateway.Identity) bool {
	return h.Authorizer.Allowed(httpClient(id), kmsg.ACLOperationAlter, kmsg.ACLResourceTypeCluster, auth.ClusterName)
}

func (h HTTP) logIn(ctx context.Context, from netip.Addr, secret login.Secret) (login.Login, error) {
	mechanism, revoked := sasl.OAuthBearer, func() bool { return false }
	if secret.Token == "" {
		mechanism, revoked = sasl.Plain, h.Logins.credentials.watch(secret.User) // before the check, so that no change is missed
	}
	l, err := h.check(ctx, secret)
	if err != nil {
		h.Logins.Failed(httpClient(gateway.Identity{Principal: server.Anonymous, Host: from}), mechanism, err)
		return login.Login{}, err
	}
	h.Logins.count(config.HTTPListener, mechanism, loginSucceeded)
	return login.Login{Principal: l.Principal, Expires: l.Expires, Revoked: revoked}, nil
}

// check accepts the passwords and tokens that a listener for clients accepts. Unsigned tokens are the exception,
// because their listener may be protected only by its address.
func (h HTTP) check(ctx context.Context, secret login.Secret) (l *sasl.Login, err error) {
	ofNode, borrowed := h.refuseNode(secret.User), h.Logins.http.borrowed
	err = &sasl.Failure{User: secret.User, Reason: "no listener has SASL"}
	for _, name := range h.Logins.http.listeners {
		switch a := h.Logins.Authenticator(name); {
		case secret.Token == "" && ofNode != nil && (borrowed || !slices.ContainsFunc(a.Mechanisms(), usesPassword)):
			err = ofNode // CheckPassword would accept a stored user, although no client can log in as one at this listener
		case secret.Token == "":
			l, err = a.CheckPassword(ctx, secret.User, secret.Password)
		case a.AcceptsUnsignedTokens():
			err = &sasl.Failure{Reason: "unsigned tokens are not accepted over HTTP"}
		default:
			l, err = a.CheckBearer(ctx, secret.Token)
		}
		if err == nil {
			break
		}
	}
	if err == nil && borrowed {
		err = h.refuseNode(l.Principal.User()) // that of a token
	}
	return l, err
}

func usesPassword(mechanism string) bool {
	return mechanism == sasl.Plain || mechanism == sasl.ScramSHA256 || mechanism == sasl.ScramSHA512
}

// VisitorRefused logs, counts and audits a failed login with the generated password like any other.
func (h HTTP) VisitorRefused(from netip.Addr, user string) {
	failure := &sasl.Failure{User: user, Reason: "not the user and password that the node has printed at its start"}
	h.Logins.Failed(httpClient(gateway.Identity{Principal: server.Anonymous, Host: from}), sasl.Plain, failure)
}

// KnownHost reports whether a DNS name is one of this node's.
func (h HTTP) KnownHost(name string) bool {
	if h.Config.HTTPUsesTLS() && h.TLS.Of(config.HTTPListener).Certificate().VerifyHostname(name) == nil {
		return true
	}
	return slices.ContainsFunc(h.Config.HTTPHosts(), func(host string) bool { return strings.EqualFold(host, name) })
}
