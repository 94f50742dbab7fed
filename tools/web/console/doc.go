// Package console serves the web console. Each section is a package that exports its routes, and package ui renders them.
// The pages read and change the cluster only as Kafka clients of the user (package pool), so the console has no rights of
// its own.
package console
