// Package preflight collects and prints the findings of millrace serve --check.
//
// The check has no rules of its own about configs, stores or logins. broker.Check runs the steps of a start that only
// read, and a Report receives their errors and their log lines. Where a start would write or listen, the probes of this
// package ask whether it could (probe.go). They create, change and lock nothing.
package preflight
