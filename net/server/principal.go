package server

import (
	"crypto/tls"

	"millrace/net/fair"
	"millrace/net/tlsconf"
	"millrace/net/wire"
)

// Principal is the authenticated identity of a client.
type Principal = wire.Principal

// MutualTLS is the Mechanism of a principal that comes from a client certificate.
const MutualTLS = "SSL"

// UserType is the prefix of a user's principal name.
const UserType = wire.UserType

// Anonymous is the principal of a client that has not authenticated.
var Anonymous = Principal{Name: UserType + "ANONYMOUS"}

// CertifiedPrincipal returns the identity that a completed TLS handshake has proved, or else Anonymous. It fails if no mapping
// rule gives the client's certificate a name.
func CertifiedPrincipal(listener *tlsconf.Context, state tls.ConnectionState) (Principal, error) {
	name, err := listener.Principal(state)
	if err != nil || name == "" {
		return Anonymous, err
	}
	return Principal{Name: UserType + name, Mechanism: MutualTLS}, nil
}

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
	// Connect calls SetPrincipal before a loop has taken the connection. The limits do not apply to such a connection.
	if c.opened.Load() {
		c.loop.s.limits.loggedIn(c)
	}
}

// User returns the user to whom the connection's use of the node's resources is charged; see userOf. It may be called from
// any goroutine and does not allocate.
func (c *Conn) User() fair.User { return userOf(c.Principal(), c.host) }

// User returns the user to whom the client's use of the node's resources is charged. A call from another broker, which has
// neither a principal nor an address, gets fair.Node.
func (c Client) User() fair.User { return userOf(c.Principal, c.Host) }

// userOf identifies a user by its principal if it has authenticated, and otherwise by its IP address. With neither, the
// result is the zero User, which is fair.Node.
func userOf(p Principal, host string) fair.User {
	if p.Authenticated() {
		return fair.User{Name: p.Name, Authenticated: true}
	}
	return fair.User{Name: host}
}
