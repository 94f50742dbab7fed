package group

// counts maps names to positive numbers. The zero value is empty.
type counts map[string]int

// add adds n, which may be negative, to the count of name. A name whose count reaches 0 is removed.
func (c *counts) add(name string, n int) {
	if *c == nil {
		*c = counts{}
	}
	(*c)[name] += n
	if (*c)[name] == 0 {
		delete(*c, name)
	}
	if len(*c) == 0 {
		*c = nil // release the memory, which a map keeps when its keys are deleted
	}
}
