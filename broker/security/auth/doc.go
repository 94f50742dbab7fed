// Package auth decides what a client may do, with the semantics of Kafka's StandardAuthorizer.
//
// # The decision
//
//  1. A super user may do everything.
//  2. Until the metadata is up to date, nobody else may do anything.
//  3. The ACLs that count are those whose pattern matches the resource: by its name, a prefix of it, or the literal "*".
//  4. Of those, an ACL applies if it names the client's principal, "User:*" or one of the client's roles, and matches
//     the client's address and the operation. A DENY that applies wins over every ALLOW.
//  5. If no pattern matches the resource, allow.everyone.if.no.acl.found decides. Otherwise the default is to deny.
//
// A client's roles are the memberships in the metadata (meta.Membership) and the roles in its OAuth token.
//
// # Cost
//
// The authorizer has no state besides its configuration. Every decision reads the ACL index of the current image, so
// there is no cache to invalidate. A decision takes one hash lookup for the name, one for the wildcard and one for each
// length that a prefix has, and for each pattern found one lookup per principal and role.
//
// Any goroutine may call any method. Only AllowedOnAny allocates, or takes time that grows with the number of ACLs.
package auth
