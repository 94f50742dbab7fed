package auth

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
)

// probeName is the resource that Kafka tries first in its check by resource type. That is how super users and
// allow.everyone.if.no.acl.found come into that check.
const probeName = "hardcode"

// AllowedOnAny reports whether the client may perform an operation on at least one resource of a type, which need not
// exist (KIP-679). It reports a denial to the audit log. An event loop must not call it.
func (a *Authorizer) AllowedOnAny(c server.Client, op kmsg.ACLOperation, of kmsg.ACLResourceType) bool {
	if a.permits(&c, op, of, probeName) {
		return true
	}
	if q := (query{a.acls(), &c, op}); q.acls != nil && q.anyResource(of) {
		return true
	}
	a.deny(c, op, of, wildcard)
	return false
}

// anyResource reports whether the client has an ALLOW that no DENY covers completely.
func (q *query) anyResource(of kmsg.ACLResourceType) bool {
	if q.pattern(of, literal, wildcard) == denied {
		return false
	}
	usable := func(acl *meta.AccessControlEntryRecord) bool {
		if acl.ResourceType != of || acl.Permission != kmsg.ACLPermissionTypeAllow || !q.namedBy(acl.Operation) || !hostMatches(acl.Host, q.client.Host) {
			return false
		}
		if acl.PatternType == prefixed {
			return q.prefixes(of, acl.ResourceName) != denied
		}
		return acl.ResourceName == wildcard || q.resource(of, acl.ResourceName) != denied
	}
	principal := q.client.Principal
	names := append([]string{principal.Name, everyone}, q.acls.Roles(principal.Name)...)
	for _, claimed := range principal.Roles {
		names = append(names, meta.RolePrefix+claimed)
	}
	return slices.ContainsFunc(names, func(name string) bool { return slices.ContainsFunc(q.acls.OfPrincipal(name), usable) })
}
