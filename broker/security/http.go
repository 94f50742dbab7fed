package security

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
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
	// EnforcesACLs reports whether the cluster does, even if this node has no Authorizer.
	EnforcesACLs func() bool
}

// LoginOptions returns how the HTTP server checks credentials.
func (h HTTP) LoginOptions() login.Options {
	return login.Options{
		Check: h.logIn, Limiter: h.Logins.Limiter, TLS: h.TLS.Of(config.HTTPListener),
		Report: h.Logins.ReportHTTP, FailureDelay: h.Logins.FailureDelay, SessionChanged: h.auditSession,
	}
}

// ReportHTTP reports a login at the HTTP port or the registry's. err is nil if it has succeeded.
func (l *Logins) ReportHTTP(from netip.Addr, mechanism string, err error) {
	if err == nil {
		l.count(config.HTTPListener, mechanism, loginSucceeded)
		return
	}
	l.Failed(gateway.Identity{Principal: server.Anonymous, Host: from}.Client(), mechanism, err)
}

// MayAdminister reports whether a caller may use the administrative endpoints, which needs Alter on the cluster.
func (h HTTP) MayAdminister(id gateway.Identity) bool {
	authorizer := h.Authorizer
	if !authorizer.Enabled() && !h.Config.Cluster.IsBroker && h.EnforcesACLs() {
		authorizer = auth.OnlySuperUsers(h.Config.Authorization, h.Logins.audit)
	}
	return authorizer.Allowed(id.Client(), kmsg.ACLOperationAlter, kmsg.ACLResourceTypeCluster, auth.ClusterName)
}

func (h HTTP) logIn(ctx context.Context, secret login.Secret) (login.Login, error) {
	var revoked func() bool
	if secret.Token == "" {
		revoked = h.Logins.credentials.watch(secret.User) // before the check, so that no change is missed
	}
	l, err := h.check(ctx, secret)
	if err != nil {
		return login.Login{}, err
	}
	return login.Login{Principal: l.Principal, Expires: l.Expires, Revoked: revoked}, nil
}

// check accepts the passwords and tokens that a listener for clients accepts. Unsigned tokens are the exception,
// because their listener may be protected only by its address.
func (h HTTP) check(ctx context.Context, secret login.Secret) (l *sasl.Login, err error) {
	ofNode, borrowed := h.Logins.refuseNode(secret.User), h.Logins.http.borrowed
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
	return l, err
}

func usesPassword(mechanism string) bool {
	return mechanism == sasl.Plain || mechanism == sasl.ScramSHA256 || mechanism == sasl.ScramSHA512
}

// KnownHost reports whether a DNS name is one of this node's.
func (h HTTP) KnownHost(name string) bool {
	if h.Config.HTTPUsesTLS() && h.TLS.Of(config.HTTPListener).Certificate().VerifyHostname(name) == nil {
		return true
	}
	return slices.ContainsFunc(h.Config.HTTPHosts(), func(host string) bool { return strings.EqualFold(host, name) })
}
