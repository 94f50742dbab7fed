// Package kerberos implements both ends of the SASL mechanism GSSAPI with Kerberos 5 (RFC 4752 and RFC 4121).
//
// An Acceptor checks logins with the keys of one service principal, and never contacts a KDC. An Initiator gets tickets
// from a KDC and logs in with them; nodes and the command line use it. The messages of a login are:
//
//	client                                 service
//	AP-REQ: ticket, authenticator    ───►
//	                                 ◄───  AP-REP with a new subkey    only if the client asks for
//	(empty)                          ───►                              mutual authentication
//	                                 ◄───  signed offer: no security layer
//	signed choice, authorization ID  ───►
//
// With mutual authentication, the subkey makes a recorded login useless. Without it, only a memory of the authenticators
// does: a ReplayCache within the process, and AcceptorOptions.Confirm beyond it.
//
// As in Kafka, there is no security layer, and the authorization ID is ignored. A ticket's authorization data, such as
// the PAC of Active Directory, is never parsed. Only the AES encryption types are accepted.
//
// The library gokrb5 provides the cryptography and the encoding of messages. It panics on some malformed input, so every
// path on which it parses something defers recoverMalformed. Some of its errors quote keys, so they are not passed on.
// Its client is not used, because that has no bounds on time and memory. Its reader of krb5.conf is not used, because
// that ignores included files.
//
// Acceptors, Initiators and ReplayCaches are safe for concurrent use. They read files, so event loops must not call them.
package kerberos
