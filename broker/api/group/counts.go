package group

// counts maps names to positive numbers. The zero value is empty.
type counts map[string]int

// add adds n, which may be negative, to the count of name. A name whose count reaches 0 is removed.
func (c *counts) add(name string, n int) {
	if *c == nil {
		*c = counts{}
	}
	if (*c)[name] += n; (*c)[name] == 0 {
		delete(*c, name)
	}
	if len(*c) == 0 {
		*c = nil // a map does not shrink
	}
}
