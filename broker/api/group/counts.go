package group

import "millrace/net/coll"

// counts maps names to positive numbers. The zero value is empty.
type counts map[string]int

func (c *counts) add(name string, n int) {
	coll.MakeIfNil(c)
	coll.AddCount(*c, name, n)
	if len(*c) == 0 {
		*c = nil // a map does not shrink
	}
}
