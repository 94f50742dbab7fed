// Package payload generates the record values that load clients send.
package payload
