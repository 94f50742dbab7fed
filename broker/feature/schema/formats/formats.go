// Package formats parses a schema of any type together with its references. It has no state, so any goroutine may call it, except
// an event loop.
package formats

import (
	"fmt"

	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/avro"
	"millrace/broker/feature/schema/jsonschema"
	"millrace/broker/feature/schema/protobuf"
)

// parsers return a *schema.SyntaxError. The sizes of their arguments are within the limits of package schema.
var parsers = map[schema.Type]func(text string, imports []schema.Import) (schema.Schema, error){
	schema.Avro:     avro.Parse,
	schema.JSON:     jsonschema.Parse,
	schema.Protobuf: protobuf.Parse,
}

// Lookup returns the schema that a reference names.
type Lookup func(schema.Reference) (schema.Definition, error)

// Resolve returns the direct and indirect references of a schema. The error is a *schema.SyntaxError, or one of lookup.
func Resolve(d schema.Definition, lookup Lookup) ([]schema.Import, error) {
	r := resolver{language: d.Language(), lookup: lookup, chosen: map[string]schema.Reference{}, visited: map[string]bool{}}
	err := r.addAll(d.References)
	return r.imports, err
}

// Parse parses a schema, given the result of Resolve. The error is a *schema.SyntaxError.
func Parse(d schema.Definition, imports []schema.Import) (s schema.Schema, err error) {
	// A stored schema is parsed again after a restart, so a parser's panic must not end the node.
	defer func() {
		if r := recover(); r != nil {
			s, err = nil, invalid("the schema cannot be compiled: %v", r)
		}
	}()
	parse := parsers[d.Language()]
	switch {
	case parse == nil:
		return nil, invalid("the schema type %.30q is not AVRO, PROTOBUF or JSON", d.Type)
	case len(d.Text) > schema.MaxBytes:
		return nil, invalid("the schema has %d bytes, and the limit is %d", len(d.Text), schema.MaxBytes)
	}
	return parse(d.Text, imports)
}

func invalid(format string, args ...any) error {
	return &schema.SyntaxError{Message: fmt.Sprintf(format, args...)}
}

// resolver collects direct and indirect references.
type resolver struct {
	language schema.Type
	lookup   Lookup
	chosen   map[string]schema.Reference // by name
	visited  map[string]bool             // likewise
	imports  []schema.Import
	bytes    int
}

// addAll chooses all references before it follows any, so that a direct one wins over an indirect one to another version.
func (r *resolver) addAll(references []schema.Reference) error {
	for _, ref := range references {
		if _, known := r.chosen[ref.Name]; !known {
			r.chosen[ref.Name] = ref
		}
		if len(r.chosen) > schema.MaxImports {
			return invalid("the schema has more than %d direct and indirect references", schema.MaxImports)
		}
	}
	for _, ref := range references {
		if err := r.add(r.chosen[ref.Name]); err != nil {
			return err
		}
	}
	return nil
}

func (r *resolver) add(ref schema.Reference) error {
	if r.visited[ref.Name] {
		return nil
	}
	r.visited[ref.Name] = true
	d, err := r.lookup(ref)
	r.bytes += len(d.Text)
	switch {
	case err != nil:
		return err
	case d.Language() != r.language:
		return invalid("the reference %.200q is a schema of type %.30s, not %s", ref.Name, d.Language(), r.language)
	case len(d.Text) > schema.MaxBytes || r.bytes > schema.MaxImportBytes:
		return invalid("the references have more than %d bytes together, or one has more than %d", schema.MaxImportBytes, schema.MaxBytes)
	}
	if err := r.addAll(d.References); err != nil {
		return err
	}
	r.imports = append(r.imports, schema.Import{Name: ref.Name, Text: d.Text})
	return nil
}
