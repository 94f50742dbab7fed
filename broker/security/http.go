package security

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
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

// ReportHTTP reports a login at an HTTP port. err is nil if it has succeeded.
func (l *Logins) ReportHTTP(from netip.Addr, mechanism string, err error) {
	if err == nil {
		l.count(config.HTTPListener, mechanism, loginSucceeded)
		return
	}
	l.Failed(auth.HTTPClient(server.Anonymous, from), mechanism, err)
}

// MayAdminister reports whether a caller may use the administrative endpoints, which needs Alter on the cluster.
func (h HTTP) MayAdminister(c server.Client) bool {
	authorizer := h.Authorizer
	if !authorizer.Enabled() && !h.Config.Cluster.IsBroker && h.EnforcesACLs() {
		authorizer = auth.OnlySuperUsers(h.Config.Authorization, h.Logins.audit)
	}
	return authorizer.Allowed(c, kmsg.ACLOperationAlter, kmsg.ACLResourceTypeCluster, auth.ClusterName)
}

// LogIn accepts the passwords and tokens that a listener for clients accepts. Unsigned tokens are the exception,
// because their listener may be protected only by its address. For a password, revoked reports whether it has changed since.
func (h HTTP) LogIn(ctx context.Context, user, password, token string) (l *sasl.Login, revoked func() bool, err error) {
	if token == "" {
		revoked = h.Logins.credentials.watch(user) // before the check, so that no change is missed
	}
	ofNode, borrowed := h.Logins.RefuseNode(user), h.Logins.http.borrowed
	err = &sasl.Failure{User: user, Reason: "no listener has SASL"}
	for _, name := range h.Logins.http.listeners {
		switch a := h.Logins.Authenticator(name); {
		case token == "" && ofNode != nil && (borrowed || !slices.ContainsFunc(a.Mechanisms(), usesPassword)):
			err = ofNode // CheckPassword would accept a stored user, although no client can log in as one at this listener
		case token == "":
			l, err = a.CheckPassword(ctx, user, password)
		case a.AcceptsUnsignedTokens():
			err = &sasl.Failure{Reason: "unsigned tokens are not accepted over HTTP"}
		default:
			l, err = a.CheckBearer(ctx, token)
		}
		if err == nil {
			break
		}
	}
	return l, revoked, err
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
