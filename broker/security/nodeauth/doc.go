// Package nodeauth decides how a node proves its identity to other nodes, and whom it accepts as a node. Package peer
// carries out the handshake.
//
// A connection is authenticated by the security protocol of the listener that it reaches: by a SASL login, or else by a
// client certificate. Its principal is a node if it
//
//   - is one of this node's own principals, which are its JAAS users and the users to which its certificates and its
//     Kerberos principals map;
//   - is in super.users, which without an authorizer counts only for certificates and Kerberos; or
//   - has an ACL that allows ClusterAction. allow.everyone.if.no.acl.found does not count.
//
// Without an authorizer, a certificate for the host of a voter or a registered broker is also that of a node.
//
// The first two rules need no metadata, so a stopped cluster can start. For the same reason a node checks a login with its own
// user against its own password, not against the stored SCRAM credentials. A delegation token is never accepted.
//
// On a listener that authenticates nobody, anybody is a node, unless there is an authorizer: then User:ANONYMOUS needs
// ClusterAction, as in Kafka.
//
// Nodes must use the inter-broker or the controller listener. Another listener answers only the inquiry of a joining
// node, and only if neither it nor the inter-broker listener authenticates. During node.security.migration, a
// plaintext connection without a login is accepted on a PLAINTEXT listener and on the controller listener, if it comes
// from the address of a member and User:ANONYMOUS is a node by the rule above.
//
// Any goroutine may use a Policy.
package nodeauth
