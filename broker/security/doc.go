// Package security establishes who a client is. It owns the TLS material of a node's listeners (TLS), their SASL
// authenticators and the credentials behind them (Logins), and the logins on the HTTP port (HTTP).
// The protocols themselves are in net/tlsconf and net/sasl.
//
// The subpackages decide what a client may do (auth, access, quota), record it (audit), authenticate other nodes
// (nodeauth), and refuse replayed Kerberos tickets (replays).
//
// # The path of a secured connection
//
//  1. On a TLS listener, net/server decrypts into the same framing as a plaintext socket feeds, and encrypts in place
//     of sendmsg and sendfile. A client certificate sets the connection's principal.
//  2. On a SASL listener, the login gate of package dispatch lets only the login through. Until the login ends, the
//     connection has a deadline, a small frame limit and a share of a small memory budget.
//  3. auth.Authorizer.Allowed decides each operation from the principal and the ACLs in the current image, without a
//     lock. It reports denials to the audit log.
//  4. A connection from another node is authenticated in the handshake of net/peer, and authorized once by nodeauth.
//
// Each kind of credential becomes a principal in one function, whichever way it arrives: a password or a token in package
// sasl, and a certificate in server.CertifiedPrincipal. TestEveryWayIn of tools/web compares the ways, and fails if one is missing.
//
// Users, ACLs, roles, delegation tokens and quotas are records in the metadata log.
//
// # Start and goroutines
//
// TLS and Logins are loaded before the node talks to any other, so neither needs metadata. The initial users of the
// configuration are valid only until the metadata has a SCRAM credential.
//
// Each TLS listener has one goroutine, which reloads its files. All methods may be called from any goroutine.
package security
