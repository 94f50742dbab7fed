package auth

import (
	"net/netip"
	"strings"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
)

const (
	wildcard = "*"
	everyone = server.UserType + wildcard

	literal  = kmsg.ACLResourcePatternTypeLiteral
	prefixed = kmsg.ACLResourcePatternTypePrefixed
)

// verdict is what some ACLs say about a query. Of two verdicts, the greater one holds.
type verdict int8

const (
	noACLs     verdict = iota // the resource has no ACLs
	notGranted                // it has some, but none applies
	allowed
	denied
)

// query asks whether a client may perform an operation.
type query struct {
	acls      *meta.ACLSet
	client    *server.Client
	operation kmsg.ACLOperation
}

// resource returns the verdict of all patterns that match a resource.
func (q *query) resource(of kmsg.ACLResourceType, name string) verdict {
	return max(q.pattern(of, literal, name), q.pattern(of, literal, wildcard), q.prefixes(of, name))
}

// prefixes returns the verdict of the prefixed patterns that match name.
func (q *query) prefixes(of kmsg.ACLResourceType, name string) (v verdict) {
	for _, length := range q.acls.PrefixLengths() {
		if length > len(name) {
			break
		}
		v = max(v, q.pattern(of, prefixed, name[:length]))
	}
	return v
}

// pattern returns the verdict of the ACLs with exactly one pattern.
func (q *query) pattern(of kmsg.ACLResourceType, kind kmsg.ACLResourcePatternType, name string) verdict {
	p := meta.Pattern{ResourceType: of, PatternType: kind, ResourceName: name}
	if !q.acls.HasPattern(p) {
		return noACLs
	}
	principal := &q.client.Principal
	v := max(q.entries(q.acls.Of(p, principal.Name)), q.entries(q.acls.Of(p, everyone)))
	for _, role := range q.acls.Roles(principal.Name) {
		v = max(v, q.entries(q.acls.Of(p, role)))
	}
	for _, claimed := range principal.Roles {
		var buffer [128]byte // a concatenation of strings stays on the stack only up to 32 bytes
		role := append(append(buffer[:0], meta.RolePrefix...), claimed...)
		v = max(v, q.entries(q.acls.Of(p, unsafe.String(&role[0], len(role)))))
	}
	return v
}

// entries returns the verdict of ACLs whose pattern and principal match.
func (q *query) entries(list []*meta.AccessControlEntryRecord) verdict {
	v := notGranted
	for _, acl := range list {
		allows := acl.Permission == kmsg.ACLPermissionTypeAllow
		covers := q.namedBy(acl.Operation) || allows && implies(acl.Operation, q.operation)
		if !covers || !hostMatches(acl.Host, q.client.Host) {
			continue
		}
		if !allows {
			return denied
		}
		v = allowed
	}
	return v
}

func (q *query) namedBy(op kmsg.ACLOperation) bool {
	return op == q.operation || op == kmsg.ACLOperationAll
}

// hostMatches reports whether the host of an ACL, which is "*", an address or a CIDR range, matches a client's address.
// Addresses are compared by value, because Java writes IPv6 addresses differently from Go. Names are never resolved.
func hostMatches(pattern, host string) bool {
	if pattern == wildcard || pattern == host {
		return true
	}
	address, err := netip.ParseAddr(host)
	if err != nil {
		return false
	}
	address = address.Unmap().WithZone("")
	if strings.Contains(pattern, "/") {
		network, err := netip.ParsePrefix(pattern)
		return err == nil && network.Contains(address)
	}
	other, err := netip.ParseAddr(pattern)
	return err == nil && other.Unmap().WithZone("") == address
}
