package security

import (
	"slices"
	"strings"

	"millrace/tools/client/admin"
	"millrace/tools/web/console/ui"
)

var rolesPage = page{"Roles", "/roles", "roles.html", readRoles}

type role struct {
	admin.Role
	Name string
}

var roleTable = ui.Table[role]{
	Text:  func(r role) string { return r.Name + " " + strings.Join(r.Members(), " ") },
	Order: "role",
	Columns: ui.Columns[role]{
		"role":    func(r role) any { return r.Name },
		"members": func(r role) any { return r.Members() },
		"rights":  func(r role) any { return len(r.Rights) },
	},
}

func readRoles(c *call) (any, error) {
	all, err := c.client.Roles(c.Context())
	var rows []role
	for _, name := range all.Names() {
		rows = append(rows, role{all[name], name})
	}
	return newTable(c, rows, roleTable), err
}

func addMember(c *call) (string, error) {
	name, user := admin.RoleName(c.required("role", "Enter the name of a new or an existing role.")), c.required("user", "Enter a user.")
	if !c.form.Valid() {
		return "", nil
	}
	return "Added " + user + " to role " + name + ".", c.client.CreateACLs(c.Context(), []admin.ACL{admin.Membership(name, user)})
}

func removeMember(c *call) (string, error) {
	name, user := c.form.Get("role"), c.form.Get("user")
	return "Removed " + user + " from role " + name + ".", c.client.DeleteACLs(c.Context(), []admin.ACL{admin.Membership(name, user)})
}

func deleteRole(c *call) (string, error) {
	all, err := c.client.Roles(c.Context())
	if err != nil {
		return "", err
	}
	name := c.form.Get("role")
	r, ok := all[name]
	if !ok {
		return "", ui.NotFound("Role not found", "There is no role "+name+".")
	}
	return "Deleted role " + name + ".", c.client.DeleteACLs(c.Context(), slices.Concat(r.Memberships, r.Rights))
}
