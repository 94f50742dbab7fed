package security

import (
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/tools/web/console/ui"
)

var usersPage = page{"Users", "/users", "users.html", readUsers}

type user struct {
	Name       string
	Mechanisms []string
	Roles      []string
	Self       bool
}

var userTable = ui.Table[user]{
	Text:  func(u user) string { return u.Name + " " + strings.Join(u.Roles, " ") },
	Order: "user",
	Columns: ui.Columns[user]{
		"user":       func(u user) any { return u.Name },
		"roles":      func(u user) any { return u.Roles },
		"mechanisms": func(u user) any { return u.Mechanisms },
	},
}

func readUsers(c *call) (any, error) {
	all, err := c.client.Users(c.Context())
	if err != nil {
		return nil, err
	}
	roles, _ := c.client.Roles(c.Context()) // a cluster without an authorizer has none
	rolesOf := map[string][]string{}
	for _, role := range roles.Names() {
		for _, member := range roles[role].Members() {
			rolesOf[member] = append(rolesOf[member], role)
		}
	}
	var rows []user
	for _, name := range all.Names() {
		rows = append(rows, user{name, all.Mechanisms(name), rolesOf["User:"+name], name == c.User()})
	}
	return newTable(c, rows, userTable), nil
}

// setPassword changes the password of the user in the field edit, or else creates the user in the field user.
func setPassword(c *call) (string, error) {
	name, create := c.form.Get("edit"), c.form.Get("edit") == ""
	if create {
		name = c.required("user", "Enter a name.")
	}
	password := c.form.Get("password")
	if password == "" {
		c.form.Fail("password", "Enter a password.")
	} else if c.form.Get("again") != password {
		c.form.Fail("again", "The passwords differ.")
	}
	all, err := c.client.Users(c.Context())
	switch {
	case err != nil:
		return "", err
	case create && all[name] != nil:
		c.form.Fail("user", "This user exists. Change the password in the table instead.")
	case !create && all[name] == nil:
		return "", noSuchUser(name)
	}
	if !c.form.Valid() {
		return "", nil
	}
	done := "Changed the password of user " + name + ". Open connections stay open."
	if create {
		done = "Created user " + name + "."
	}
	return done, c.client.SetPassword(c.Context(), name, password)
}

func noSuchUser(name string) error {
	return ui.NotFound("User not found", "There is no user "+name+".")
}

func deleteUser(c *call) (string, error) {
	name := c.form.Get("user")
	err := c.client.DeleteUser(c.Context(), name, c.User(), nil)
	if errors.Is(err, kerr.ResourceNotFound) {
		err = noSuchUser(name)
	}
	return "Deleted user " + name + ".", err
}
