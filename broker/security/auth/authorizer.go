package auth

import (
	"net/netip"
	"slices"
	"sync/atomic"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/base/naming"
	"millrace/broker/meta"
	"millrace/broker/security/audit"
	"millrace/net/server"
)

// ClusterName is the name of the only resource of type CLUSTER.
const ClusterName = meta.ClusterName

// Metadata gives the current image.
type Metadata interface{ Image() *meta.Image }

// Authorizer decides what clients may do. A nil *Authorizer allows everything.
type Authorizer struct {
	config   config.Authorization
	audit    *audit.Log
	metadata atomic.Pointer[Metadata] // nil until Load
	denials  atomic.Int64
}

// New returns an authorizer that allows only super users until Load is called, or nil if authorization is off.
func New(c config.Authorization, log *audit.Log) *Authorizer {
	if !c.Enabled {
		return nil
	}
	return &Authorizer{config: c, audit: log}
}

// OnlySuperUsers returns the authorizer of a controller that has none configured, in a cluster that enforces ACLs.
func OnlySuperUsers(c config.Authorization, log *audit.Log) *Authorizer {
	return &Authorizer{config: c, audit: log}
}

// Load puts the ACLs of m into effect. Its image must be up to date, because an old one may lack a DENY.
func (a *Authorizer) Load(m Metadata) {
	if a != nil {
		a.metadata.Store(&m)
	}
}

// Loaded reports whether ACLs are in effect.
func (a *Authorizer) Loaded() bool { return a != nil && a.metadata.Load() != nil }

// Enabled reports whether requests are authorized at all.
func (a *Authorizer) Enabled() bool { return a != nil }

// Denials returns the number of denials that were reported to the audit log.
func (a *Authorizer) Denials() int64 {
	if a == nil {
		return 0
	}
	return a.denials.Load()
}

// Allowed reports whether the client may perform an operation on a resource that it has asked for. It reports a denial
// to the audit log.
func (a *Authorizer) Allowed(c server.Client, op kmsg.ACLOperation, of kmsg.ACLResourceType, name string) bool {
	if a.permits(&c, op, of, name) {
		return true
	}
	a.deny(c, op, of, name)
	return false
}

// AllowedBytes is like Allowed, for a name that is still in a request's bytes.
func (a *Authorizer) AllowedBytes(c server.Client, op kmsg.ACLOperation, of kmsg.ACLResourceType, name []byte) bool {
	return a.Allowed(c, op, of, unsafe.String(unsafe.SliceData(name), len(name))) // the audit log copies what it keeps
}

// Permits is like Allowed, but reports nothing. It is for filtering lists, and for a check that has an alternative.
func (a *Authorizer) Permits(c server.Client, op kmsg.ACLOperation, of kmsg.ACLResourceType, name string) bool {
	return a.permits(&c, op, of, name)
}

// Granted is like Permits, but ignores allow.everyone.if.no.acl.found, and is false without an authorizer.
func (a *Authorizer) Granted(c server.Client, op kmsg.ACLOperation, of kmsg.ACLResourceType, name string) bool {
	return a != nil && a.decide(&c, op, of, name) == allowed
}

// Operations returns the bit field of the operations that the client may perform on a resource (KIP-430).
func (a *Authorizer) Operations(c server.Client, of kmsg.ACLResourceType, name string) (bits int32) {
	for _, op := range naming.OperationsOn[of] {
		if a.permits(&c, op, of, name) {
			bits |= 1 << op
		}
	}
	return bits
}

func (a *Authorizer) permits(c *server.Client, op kmsg.ACLOperation, of kmsg.ACLResourceType, name string) bool {
	if a == nil {
		return true
	}
	v := a.decide(c, op, of, name)
	return v == allowed || v == noACLs && a.config.AllowIfNoACL
}

func (a *Authorizer) decide(c *server.Client, op kmsg.ACLOperation, of kmsg.ACLResourceType, name string) verdict {
	if slices.Contains(a.config.SuperUsers, c.Principal.Name) {
		return allowed
	}
	acls := a.acls()
	if acls == nil || reserved(op, of, name) {
		return denied
	}
	q := query{acls, c, op}
	return q.resource(of, name)
}

// acls returns the current ACLs, or nil before Load.
func (a *Authorizer) acls() *meta.ACLSet {
	if m := a.metadata.Load(); m != nil {
		return (*m).Image().ACLs()
	}
	return nil
}

func (a *Authorizer) deny(c server.Client, op kmsg.ACLOperation, of kmsg.ACLResourceType, name string) {
	a.denials.Add(1)
	a.audit.Denied(c, op.String(), audit.Resource{Type: of.String(), Name: name})
}

// reserved reports whether no ACL can allow an operation. A membership must not let the member create delegation
// tokens for its role, and a wildcard on all topics must not let anybody shorten the retention of the audit log.
func reserved(op kmsg.ACLOperation, of kmsg.ACLResourceType, name string) bool {
	if of == kmsg.ACLResourceTypeTopic && name == meta.AuditLog {
		return op != kmsg.ACLOperationRead && op != kmsg.ACLOperationDescribe && op != kmsg.ACLOperationDescribeConfigs
	}
	return meta.Pattern{ResourceType: of, ResourceName: name}.NamesRole()
}

// Describable returns a function that reports whether Permits lets c describe a resource.
func (a *Authorizer) Describable(c server.Client) func(of kmsg.ACLResourceType, name string) bool {
	return func(of kmsg.ACLResourceType, name string) bool {
		return a.Permits(c, kmsg.ACLOperationDescribe, of, name)
	}
}

// BelievesAnonymous reports whether a peer that has not authenticated may name a principal. It may if an anonymous client
// at its address may change the ACLs, and could therefore give itself the rights of any principal.
func (a *Authorizer) BelievesAnonymous(from netip.Addr) bool {
	anonymous := server.Client{Host: from.String(), Principal: server.Anonymous}
	return a.Permits(anonymous, kmsg.ACLOperationAlter, kmsg.ACLResourceTypeCluster, ClusterName)
}

// HTTPClient returns the sender of an HTTP request as ACLs and the audit log see it.
func HTTPClient(p server.Principal, from netip.Addr) server.Client {
	return server.Client{Principal: p, Host: from.String(), Listener: &server.Listener{Name: config.HTTPListener}}
}
