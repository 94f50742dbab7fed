// Package clock reads a node's wall clock.
package clock
