// Package login finds out who has sent an HTTP request. In this order, it accepts:
//
//  1. an Authorization header with a password (Basic) or an OAuth token (Bearer),
//  2. the cookie of a session, which the console's login form starts,
//  3. a client certificate.
//
// The broker checks passwords and tokens. This package remembers a successful check for a short time, because deriving a
// key from a password is slow on purpose. It stores neither passwords nor cookies, only hashes of them.
//
// A session is an entry of the metadata log (shared.go), so it is valid on every node and no key has to be distributed. Each
// request compares the entry with the user's current credential. If the cluster cannot store a session, as without a quorum,
// the node keeps it in memory, where it is valid on that node until a restart.
//
// All methods may be called from any goroutine.
package login
