// Package schemaconfig owns the configs of the schema registry and of validation.
// The client commands import it, so it must stay portable.
package schemaconfig
