package wire

import "strings"

// Principal is the authenticated identity of a client. It is immutable: holders share Roles and must not change it.
// The zero Principal has no name, so no ACL names it. It is not in package server, which runs only on Linux, because the
// client commands use package sasl too.
type Principal struct {
	Name      string   // type and name, such as "User:alice"
	Roles     []string // the role names in the claim of an OAuth token, without a type
	Mechanism string   // the SASL mechanism, server.MutualTLS, or "" if the client has not authenticated
	Delegated bool     // the client logged in with a delegation token, whose owner is Name
}

// UserType is the prefix of a user's principal name.
const UserType = "User:"

// User returns the name without its type, which is how quotas and SCRAM credentials name a user.
func (p Principal) User() string { return p.Name[strings.IndexByte(p.Name, ':')+1:] }

// Authenticated reports whether the client has proved its identity.
func (p Principal) Authenticated() bool { return p.Mechanism != "" }
