// Package result defines the JSON line that a load client prints for each phase and that the runner reads.
package result
