// Package rights compares the ACLs, quotas and SCRAM users of a mirror's source with this cluster's.
//
// The source is not trusted, so its ACLs must not open anything here that the mirror has not brought. Those that administer the
// cluster are left out. A pattern is restricted to the mirror's filters. One that then still covers a topic of this cluster's own is
// copied for each mirrored topic instead.
// A role's members are copied only if all rights of the role come from the source.
//
// A mirror removes only the ACLs and quotas that it has set, and keeps a quota that was changed here. A failback also takes over
// those that concern only its topics. It removes what the source lacks only if the source had copied everything unchanged, and
// never a denial.
//
// The package has no state, so any goroutine may call it.
package rights
