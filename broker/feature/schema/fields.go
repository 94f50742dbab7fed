package schema

// FieldDescriber is a Schema that decides which fields its records have, and how they look. JSON Schema is none.
type FieldDescriber interface {
	// DescribeField adds the forms that a field has in the output of Decode. names leads to the field from the outside, and has nothing
	// for the index of an array.
	DescribeField(names []string, d *FieldDescription)
}

// Form is one fact about how a field is decoded. If a schema has all forms of another, then a payload of that other gives the field
// the same JSON with both. A form does not include the field's name, so it outlasts a rename.
type Form struct {
	Message string // the Protobuf message that a record must hold, or empty
	Place   string // how Decode reaches the field
	Value   string // something that the field can hold there; empty in the form that only says that it exists
}

// FieldDescription collects the forms of one field. It is not valid if the budget is used up.
type FieldDescription struct {
	Forms map[Form]bool
	// WithValue is false if it only matters whether the field exists.
	WithValue bool
	Budget    *Budget

	visited map[any]bool
}

// Describe returns the forms of a field, which are none if the schema lacks it.
func Describe(s FieldDescriber, names []string, withValue bool, b *Budget) map[Form]bool {
	d := &FieldDescription{Forms: map[Form]bool{}, WithValue: withValue, Budget: b, visited: map[any]bool{}}
	s.DescribeField(names, d)
	return d.Forms
}

// Add adds a form.
func (d *FieldDescription) Add(f Form) {
	if d.Budget.Spend(16 + (len(f.Place)+len(f.Value))/4) {
		d.Forms[f] = true
	}
}

// FirstVisit reports whether the members of a type have yet to be described. Types may contain themselves.
func (d *FieldDescription) FirstVisit(typ any) bool {
	first := !d.visited[typ]
	d.visited[typ] = true
	return first
}

// Missing returns the forms of a that b lacks.
func Missing(a, b map[Form]bool) (missing []Form) {
	for f := range a {
		if !b[f] {
			missing = append(missing, f)
		}
	}
	return missing
}
