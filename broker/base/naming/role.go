package naming

// RolePrefix begins the principal of a role.
const RolePrefix = "Role:"
