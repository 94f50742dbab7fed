// Package security has the console's pages for users, roles, ACLs and quotas.
//
// Each page has a form above a table. A form that fails is shown again on the same page. Names may be any text, so they
// are query parameters, and not part of a path.
package security
