package api

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/tools/client/admin"
	"millrace/tools/web/pool"
)

// maxListed bounds a list of ACLs or quotas.
const maxListed = 10_000

// manage returns the caller's client, or the first mistake of the request.
func (r *request) manage() (*admin.Client, error) {
	client, err := r.sharedClient()
	if err != nil {
		return nil, err
	}
	return admin.New(client, timeout), nil
}

// noContent answers with status 204 unless there is an error.
func (r *request) noContent(err error) (any, error) {
	if err == nil {
		r.w.WriteHeader(http.StatusNoContent)
	}
	return nil, err
}

func (a *api) listUsers(r *request) (any, error) {
	listing := r.listing()
	client, err := r.manage()
	if err != nil {
		return nil, err
	}
	users, err := client.Users(r.ctx)
	page, next := listing.page(users.Names())
	return struct {
		Users []string `json:"users"`
		Next  string   `json:"next,omitempty"`
	}{append([]string{}, page...), next}, err
}

func (a *api) setPassword(r *request) (any, error) {
	var body struct {
		Password string `json:"password"`
	}
	a.readDocument(r, &body)
	user := r.name("user")
	client, err := r.manage()
	if err != nil {
		return nil, err
	}
	err = client.SetPassword(r.ctx, user, body.Password)
	if errors.Is(err, kerr.UnacceptableCredential) {
		err = badRequest("%v", err)
	}
	return r.noContent(err)
}

func (a *api) deleteUser(r *request) (any, error) {
	user := r.name("user")
	client, err := r.manage()
	if err != nil {
		return nil, err
	}
	caller := strings.TrimPrefix(pool.CallerOf(r.ctx).Principal.Name, "User:")
	return r.noContent(client.DeleteUser(r.ctx, user, caller, nil))
}

func (a *api) listACLs(r *request) (any, error) {
	var principal *string
	if name := r.text("principal"); name != "" {
		principal = new(admin.FullPrincipal(name))
	}
	client, err := r.manage()
	if err != nil {
		return nil, err
	}
	acls, err := client.ACLs(r.ctx, principal)
	slices.SortFunc(acls, admin.CompareACLs)
	listed := []admin.ListedACL{}
	for _, acl := range acls[:min(len(acls), maxListed)] {
		listed = append(listed, acl.Listed())
	}
	return map[string]any{"acls": listed, "truncated": len(acls) > maxListed}, err
}

func (a *api) createACLs(r *request) (any, error) { return a.changeACLs(r, (*admin.Client).CreateACLs) }
func (a *api) deleteACLs(r *request) (any, error) { return a.changeACLs(r, (*admin.Client).DeleteACLs) }

// changeACLs calls change with the caller's client, and the valid ACLs of the body.
func (a *api) changeACLs(r *request, change func(*admin.Client, context.Context, []admin.ACL) error) (any, error) {
	var body struct {
		ACLs []admin.ListedACL `json:"acls"`
	}
	a.readDocument(r, &body)
	if len(body.ACLs) == 0 || len(body.ACLs) > 1000 {
		r.refuse("give 1 to 1000 ACLs")
	}
	var acls []admin.ACL
	for i, listed := range body.ACLs {
		acl, err := listed.Parse()
		acls = append(acls, acl)
		if err != nil {
			r.refuse("ACL %d: %v", i, err)
		}
	}
	client, err := r.manage()
	if err != nil {
		return nil, err
	}
	return r.noContent(change(client, r.ctx, acls))
}

func (a *api) listQuotas(r *request) (any, error) {
	client, err := r.manage()
	if err != nil {
		return nil, err
	}
	quotas, err := client.Quotas(r.ctx)
	return map[string]any{"quotas": quotas[:min(len(quotas), maxListed)], "truncated": len(quotas) > maxListed}, err
}

func (a *api) alterQuota(r *request) (any, error) {
	var body struct {
		Entity admin.Entity        `json:"entity"`
		Limits map[string]*float64 `json:"limits"`
	}
	a.readDocument(r, &body)
	for kind, name := range body.Entity {
		if name != nil && r.checkText("a name", *name) == "*" || !slices.Contains(admin.EntityTypes, kind) {
			r.refuse("an entity has the keys user, client-id or ip, each with a name, or with null for the default")
		}
	}
	var changes []kadm.AlterClientQuotaOp
	for _, key := range slices.Sorted(maps.Keys(body.Limits)) {
		change := kadm.AlterClientQuotaOp{Key: r.checkText("a limit", key), Remove: body.Limits[key] == nil}
		if !change.Remove {
			change.Value = *body.Limits[key]
		}
		changes = append(changes, change)
	}
	client, err := r.manage()
	if err != nil {
		return nil, err
	}
	q, err := client.Quota(r.ctx, body.Entity)
	if err == nil {
		err = client.AlterQuota(r.ctx, q, changes)
	}
	return q, err
}
