package security

import (
	"fmt"
	"net/netip"
	"slices"

	"millrace/broker/security/audit"
	"millrace/broker/security/auth"
	"millrace/net/sasl"
	"millrace/net/server"
)

// Credentials returns login.Cluster.Credential. Its result is the same on nodes that accept the same passwords and providers,
// whatever their listeners are called. Sessions outlast a restart, so it also covers what only a restart can change.
func (h HTTP) Credentials(oidcMechanism string) func(server.Principal) string {
	describe := func(o sasl.OAuthOptions) string {
		return fmt.Sprintf("%q %q %q %q", o.Issuer, o.Audiences, o.SubjectClaim, o.RolesClaim)
	}
	passwords, providers := map[string][]string{}, map[string][]string{} // by user, and by mechanism
	for _, name := range h.Logins.http.listeners {
		o, _ := h.Config.SASL(name) // NewLogins has reported an error
		for user, password := range o.Passwords {
			if !h.Logins.http.borrowed {
				passwords[user] = append(passwords[user], password)
			}
		}
		if o.OAuth != nil && !o.OAuth.Unsigned {
			providers[sasl.OAuthBearer] = append(providers[sasl.OAuthBearer], describe(*o.OAuth))
		}
	}
	if h.Config.HTTPUsesOIDC() {
		providers[oidcMechanism] = []string{h.Config.OIDC().ClientID, describe(h.Config.OIDC().Token)}
	}
	distinct := func(texts []string) string {
		return fmt.Sprintf("%q", slices.Compact(slices.Sorted(slices.Values(texts))))
	}
	return func(p server.Principal) string {
		if p.Mechanism == sasl.Plain {
			return distinct(passwords[p.User()]) + h.Logins.credentials.storedKeys(p.User())
		}
		return distinct(providers[p.Mechanism])
	}
}

// AuditSession records the start or the end of a session.
func (h HTTP) AuditSession(p server.Principal, from netip.Addr, operation, session string) {
	h.Logins.audit.Changed(auth.HTTPClient(p, from), operation, []audit.Resource{{Type: "session", Name: session, Outcome: audit.Success}})
}
