package definitions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"

	"millrace/broker/base/naming"
	"millrace/tools/client/admin"
)

// aclsPerRequest keeps a request below the brokers' limits.
const aclsPerRequest = 1000

var resourceKeys = []string{"topic", "group", "transactional-id", "cluster", "delegation-token", "user"}

func sectionOf(a admin.ACL) string {
	if _, ok := a.MemberOf(); ok {
		return "roles"
	}
	return "acls"
}

func (r *reader) addACL(all map[admin.ACL]int, a admin.ACL, line int) {
	if err := a.Check(); err != nil {
		r.fail(line, "%v", err)
	} else if all[a] != 0 {
		r.fail(line, "%s is already in line %d", describeACL(a), all[a])
	}
	all[a] = line
}

func (r *reader) roles(section *yaml.Node, all map[admin.ACL]int) {
	for key, members := range r.entries(section) {
		for _, n := range r.items(members) {
			r.addACL(all, admin.Membership(key.Value, r.text(n)), n.Line)
		}
	}
}

func (r *reader) acls(section *yaml.Node, all map[admin.ACL]int) {
	for _, n := range r.items(section) {
		f := r.fields(n, slices.Concat([]string{"principal", "allow", "deny", "host", "pattern"}, resourceKeys)...)
		words, permission := r.items(cmp.Or(f["allow"], f["deny"])), "allow"
		if f["principal"] == nil || f["principal"].Value == "" || len(words) == 0 || f["allow"] != nil && f["deny"] != nil {
			r.fail(n.Line, "an ACL needs a principal, and operations under either allow or deny")
			continue
		}
		if f["deny"] != nil {
			permission = "deny"
		}
		rule := aclRule{r.text(f["principal"]), permission, r.text(f["host"]), r.choice(f["pattern"], "literal", "prefixed"), nil, map[string][]string{}}
		for _, word := range words {
			rule.operations = append(rule.operations, r.choice(word, admin.Operations()...))
		}
		for _, key := range resourceKeys {
			for _, name := range r.items(f[key]) {
				if key != "cluster" {
					rule.names[key] = append(rule.names[key], r.text(name))
				} else if r.choice(name, "true") != "" {
					rule.names[key] = []string{admin.Cluster.Name}
				}
			}
		}
		acls, err := rule.expand()
		if err != nil && !slices.Contains(rule.operations, "") {
			r.fail(n.Line, "%v", err)
		}
		for _, a := range acls {
			if sectionOf(a) == "roles" {
				r.fail(n.Line, "list the members of a role under roles")
			}
			r.addACL(all, a, n.Line)
		}
	}
}

// aclRule is one item of the section acls.
type aclRule struct {
	principal, permission, host string
	// pattern is empty for the form of `millrace acl allow`. Otherwise all words are taken as they are, as by Kafka's tools.
	pattern    string
	operations []string
	names      map[string][]string // by resourceKeys
}

func (r aclRule) expand() (acls []admin.ACL, err error) {
	if len(r.names) == 0 {
		return nil, errors.New("an ACL needs one of " + strings.Join(resourceKeys, ", "))
	}
	g := admin.Grant{Principal: admin.FullPrincipal(r.principal), Operations: r.operations, Host: r.host}
	g.Permission, _ = kmsg.ParseACLPermissionType(r.permission)
	for _, key := range sorted(r.names) {
		kind, _ := kmsg.ParseACLResourceType(key)
		if r.pattern == "" && !slices.ContainsFunc(admin.ResourceKinds, func(k admin.ResourceKind) bool { return k.Type == kind }) {
			return nil, fmt.Errorf("an ACL on a %s needs a pattern", key)
		}
		for _, name := range r.names[key] {
			g.Resources = append(g.Resources, admin.ParseResource(kind, name))
			for _, operation := range r.operations {
				a, invalid := admin.ListedACL{Principal: r.principal, Permission: r.permission, Operation: operation, Resource: key, Name: name,
					Prefix: r.pattern == "prefixed", Host: r.host}.Parse()
				acls, err = append(acls, a), cmp.Or(err, invalid)
			}
		}
	}
	if r.pattern == "" {
		return g.ACLs()
	}
	return acls, err
}

// exportACLs puts the ACLs that differ only in their operation into one item.
func exportACLs(acls []admin.ACL) (roles, rules *yaml.Node) {
	slices.SortFunc(acls, admin.CompareACLs)
	members, alike := map[string][]string{}, map[admin.ACL][]admin.ACL{}
	var order []admin.ACL
	for _, a := range acls {
		key := a
		key.Operation = 0
		if role, ok := a.MemberOf(); ok {
			members[role] = append(members[role], a.Principal)
		} else if alike[key] = append(alike[key], a); len(alike[key]) == 1 {
			order = append(order, key)
		}
	}
	byRole, rules := newMapping(), &yaml.Node{Kind: yaml.SequenceNode}
	for _, role := range sorted(members) {
		byRole.add(role, listNode(members[role]))
	}
	for _, key := range order {
		rules.Content = append(rules.Content, ruleNode(alike[key]))
	}
	return byRole.Node, rules
}

// refusedACLs warns of each ACL that has come from Kafka or a backup, and that a new cluster would refuse.
func refusedACLs(acls []admin.ACL) (notes []string) {
	for _, a := range acls {
		if err := a.CheckNew(); err != nil {
			notes = append(notes, fmt.Sprintf("WARNING: a new cluster refuses this file because of the ACL %q: %v. Delete it, and export again.", describeACL(a), err))
		}
	}
	return notes
}

func ruleNode(acls []admin.ACL) *yaml.Node {
	l := acls[0].Listed()
	name, pattern := l.Name, "literal"
	if l.Prefix {
		name, pattern = l.Name+"*", "prefixed"
	}
	rule := aclRule{l.Principal, l.Permission, l.Host, "", nil, map[string][]string{l.Resource: {name}}}
	for _, a := range acls {
		rule.operations = append(rule.operations, a.Listed().Operation)
	}
	if short, _ := rule.expand(); !slices.Equal(short, acls) || l.Resource == "cluster" && l.Prefix {
		name, rule.pattern = l.Name, pattern
	}
	m := newMapping()
	m.add("principal", textNode(l.Principal))
	m.add(l.Permission, listNode(rule.operations))
	if l.Resource == "cluster" {
		m.add(l.Resource, valueNode("true"))
	} else {
		m.add(l.Resource, textNode(name))
	}
	m.addAny("pattern", textNode(rule.pattern))
	if l.Host != "*" {
		m.add("host", textNode(l.Host))
	}
	return m.Node
}

func describeACL(a admin.ACL) string {
	if role, ok := a.MemberOf(); ok {
		return fmt.Sprintf("%s in role %s", a.Principal, role)
	}
	l := a.Listed()
	text := fmt.Sprintf("%s %s %s on %s %s", l.Permission, l.Principal, l.Operation, l.Resource, l.Name)
	if l.Prefix {
		text += "*"
	}
	if l.Host != "*" {
		text += " from " + l.Host
	}
	return text
}

func (p *planner) planACLs() error {
	f := p.file
	if !f.has("acls", "roles") {
		return nil
	}
	line := cmp.Or(f.sections["acls"], f.sections["roles"])
	before, err := p.manage.ACLs(p.ctx, nil)
	if errors.Is(err, kerr.SecurityDisabled) {
		if len(f.acls) > 0 {
			p.fail(line, "the cluster has no authorizer, so ACLs and roles would have no effect; see docs/security.md")
		}
		return nil
	}
	if !p.validate(line, func() error { return err }) {
		return nil
	}
	missing, after := maps.Clone(f.acls), slices.Collect(maps.Keys(f.acls))
	var removed []admin.ACL
	for _, a := range slices.SortedFunc(slices.Values(before), admin.CompareACLs) {
		delete(missing, a)
		switch {
		case f.acls[a] != 0:
		case !p.Prune || !f.has(sectionOf(a)):
			after = append(after, a)
		case a.Operation == kmsg.ACLOperationClusterAction && allows(a):
			after = append(after, a)
			p.note("the ACL %q stays, because a node may need it; `millrace acl delete` deletes it", describeACL(a))
		default:
			removed = append(removed, a)
		}
	}
	added := slices.SortedFunc(maps.Keys(missing), admin.CompareACLs)
	for _, a := range added {
		if err := a.CheckNew(); err != nil {
			p.fail(f.acls[a], "%v", err)
		} else if warning := a.Listed().Warning; warning != "" {
			p.note("%s:%d: the ACL %q probably has no effect: %s", p.name, f.acls[a], describeACL(a), warning)
		}
	}
	if len(added)+len(removed) == 0 {
		return nil
	}
	p.needOnCluster(line, kmsg.ACLOperationAlter)
	risk := p.checkLockout(line, before, after, slices.Concat(added, removed))
	// If several requests are needed, denials come first and go last.
	slices.SortStableFunc(added, func(a, b admin.ACL) int { return int(a.Permission - b.Permission) })
	slices.SortStableFunc(removed, func(a, b admin.ACL) int { return int(b.Permission - a.Permission) })
	p.addACLs(Create, line, added, risk, p.manage.CreateACLs)
	p.addACLs(Delete, line, removed, risk, p.manage.DeleteACLs)
	return nil
}

func (p *planner) addACLs(action Action, line int, acls []admin.ACL, risk []string, send func(context.Context, []admin.ACL) error) {
	for some := range slices.Chunk(acls, aclsPerRequest) {
		c := Change{Action: action, Kind: "ACLs", Line: line, Losses: risk, phase: phaseRights, apply: func(ctx context.Context) error { return send(ctx, some) }}
		for _, a := range some {
			c.Details = append(c.Details, describeACL(a))
		}
		p.add(c)
	}
}

func allows(a admin.ACL) bool { return a.Permission == kmsg.ACLPermissionTypeAllow }

// concernsCluster reports whether an ACL is about the cluster, or a membership of a role that has such an ACL.
func concernsCluster(a admin.ACL, all []admin.ACL) bool {
	role, isMembership := a.MemberOf()
	return a.Resource.Type == kmsg.ACLResourceTypeCluster || isMembership && slices.ContainsFunc(all, func(b admin.ACL) bool {
		return b.Resource.Type == kmsg.ACLResourceTypeCluster && b.Principal == naming.RolePrefix+role
	})
}

// checkLockout refuses to take the right to change ACLs from the caller. If the ACLs do not show why the caller has that right, as
// with roles from a token, it returns a warning instead.
func (p *planner) checkLockout(line int, before, after, changed []admin.ACL) []string {
	superUsers := strings.Split(p.cluster.effective["super.users"], ";")
	switch all := slices.Concat(before, after); {
	case slices.ContainsFunc(superUsers, func(name string) bool { return p.Caller != "" && strings.TrimSpace(name) == p.Caller }):
	case mayChangeACLs(p.Caller, after, before):
	case mayChangeACLs(p.Caller, before, before):
		p.fail(line, "%s would lose alter on the cluster, and could not undo that; keep that right in the file, or apply it as another user", p.Caller)
	case slices.ContainsFunc(changed, func(a admin.ACL) bool { return concernsCluster(a, all) }):
		return []string{"the rights on the cluster change, and you may lose the right to change them again"}
	}
	return nil
}

// mayChangeACLs trusts an ACL for some hosts only if the caller has it already, because the caller's address is not known.
func mayChangeACLs(caller string, acls, present []admin.ACL) (allowed bool) {
	principals := []string{caller, "User:*"}
	for _, a := range acls {
		if role, ok := a.MemberOf(); ok && a.Principal == caller {
			principals = append(principals, naming.RolePrefix+role)
		}
	}
	for _, a := range acls {
		if !a.Resource.Covers(admin.Cluster) || !slices.Contains(principals, a.Principal) || a.Operation != kmsg.ACLOperationAll && a.Operation != kmsg.ACLOperationAlter {
			continue
		}
		known := slices.Contains(present, a)
		if !allows(a) && (a.Host == "*" || !known) {
			return false
		}
		allowed = allowed || allows(a) && (a.Host == "*" || known)
	}
	return allowed
}
