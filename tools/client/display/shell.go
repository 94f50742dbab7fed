package display

import (
	"regexp"
	"strings"
)

var plainWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// ShellWord quotes text if a shell would interpret it.
func ShellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// AllowCommand returns the command that allows a principal some operations. Each resource is a ResourceFlag.
func AllowCommand(principal, operations string, resources ...string) string {
	return strings.Join(append([]string{"millrace acl allow", ShellWord(principal), operations}, resources...), " ")
}

// ResourceFlag returns the flag of `millrace acl allow` for a resource. The cluster has no name.
func ResourceFlag(kind, name string) string {
	if kind == "cluster" {
		return "--cluster"
	}
	return "--" + kind + " " + ShellWord(name)
}
