// Package priority gives the messages of a backlog their priorities, and checks that a queue delivers them by priority.
package priority
