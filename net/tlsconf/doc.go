// Package tlsconf turns Kafka's ssl.* settings into configurations for crypto/tls, and keeps them current.
//
// Settings holds the values. Load reads the key store and the trust store that they name and returns a Context, which
// serves both ends of a connection: Server for a listener, and Client for a connection to another node. The format of
// a store is detected from its content (package keystore), so ssl.keystore.type and ssl.truststore.type are not needed.
//
// # Stores
//
// A store is read as Java reads it. It may have any number of keys (keys.go), and may serve as the trust store too
// (trust.go). An entry that cannot be used is left out as long as another one can. go.mod sets x509negativeserial,
// because old authorities have issued such numbers and verification does not depend on them.
//
// # Reloading
//
// Reload reads the files again and compares their content, because modification times do not show every replacement.
// New material applies to later handshakes; established connections are not affected. If the new files are not usable,
// the Context keeps all of the old material.
//
// Sessions are not resumed. A resumed session would skip the check of a certificate against a changed trust store,
// and Kafka's connections are long-lived.
//
// # Principals
//
// The principal of a client is the subject of its verified certificate, formatted from its DER encoding as Java
// formats it (dn.go), and then passed through ssl.principal.mapping.rules (rules.go). ACLs written for Kafka therefore
// name the same clients here.
//
// # Established connections
//
// Socket lets a session change its transport.
//
// A Context is safe for concurrent use. Load and Reload read files, so event loops must not call them. No error
// contains a password or key material.
package tlsconf
