package server

import (
	"strings"

	"millrace/net/fair"
)

// Principal is the authenticated identity of a client. It is immutable: holders share Roles and must not change it.
// The zero Principal has no name, so no ACL names it.
type Principal struct {
	Name      string   // type and name, such as "User:alice"
	Roles     []string // the role names in the claim of an OAuth token, without a type
	Mechanism string   // the SASL mechanism, MutualTLS, or "" if the client has not authenticated
	Delegated bool     // the client logged in with a delegation token, whose owner is Name
}

// MutualTLS is the Mechanism of a principal that comes from a client certificate.
const MutualTLS = "SSL"

// UserType is the prefix of a user's principal name.
const UserType = "User:"

// Anonymous is the principal of a client that has not authenticated.
var Anonymous = Principal{Name: UserType + "ANONYMOUS"}

// User returns the name without its type, which is how quotas and SCRAM credentials name a user.
func (p Principal) User() string { return p.Name[strings.IndexByte(p.Name, ':')+1:] }

// Authenticated reports whether the client has proved its identity.
func (p Principal) Authenticated() bool { return p.Mechanism != "" }

// Principal returns the client's identity, which is Anonymous until SetPrincipal. It may be called from any goroutine
// and does not allocate.
func (c *Conn) Principal() Principal {
	if p := c.principal.Load(); p != nil {
		return *p
	}
	return Anonymous
}

// SetPrincipal records the identity that the client has proved. It closes the connection if that user already has its
// share of the connections. It may be called from any goroutine.
func (c *Conn) SetPrincipal(p Principal) {
	c.principal.Store(&p)
	if c.opened.Load() {
		c.loop.s.limits.loggedIn(c)
	}
}

// User returns the party whose share of the node's resources the connection uses. It may be called from any goroutine
// and does not allocate.
func (c *Conn) User() fair.User { return userOf(c.Principal(), c.host) }

// User returns the party whose share of the node's resources the client uses. A call from another broker, which has
// neither a principal nor an address, gets fair.Node.
func (c Client) User() fair.User { return userOf(c.Principal, c.Host) }

func userOf(p Principal, host string) fair.User {
	if p.Authenticated() {
		return fair.User{Name: p.Name, Authenticated: true}
	}
	return fair.User{Name: host}
}
