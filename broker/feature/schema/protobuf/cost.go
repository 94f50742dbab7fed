package protobuf

import (
	"strings"

	"google.golang.org/protobuf/types/descriptorpb"
)

// parseSteps bounds the work of Parse, in the steps of schema.Budget. The estimates below follow the compiler's algorithms.
const (
	parseSteps    = 200_000_000
	stepsPerToken = 200
)

var errTooComplex = invalid("the schema and its imports take too much work to compile")

// searchCost is the work of one search through a file and the files that it imports publicly. The compiler visits a file once for
// each path to it, so the cost can double with every import.
type searchCost struct {
	byName   int
	byNumber int // of an extension
}

func (s *searchCost) add(imported searchCost, siblings int) {
	// The factor stands for the list of visited files, which grows along a path.
	s.byName = min(s.byName+imported.byName+imported.byName/16+siblings, parseSteps)
	s.byNumber = min(s.byNumber+imported.byNumber, parseSteps)
}

// census counts what makes a file expensive to link. It reads a descriptor whose names and options are not yet resolved.
type census struct {
	steps       int // that do not depend on imports
	searches    int // for a name
	extensions  int // names of extensions in options
	listLookups int // in a list of fields, enum values or extension ranges
	longestList int
	types       int // messages and extensions
	longName    string
}

func takeCensus(f *descriptorpb.FileDescriptorProto) *census {
	c := &census{}
	c.addOptions(f.GetOptions().GetUninterpretedOption())
	c.addScope(len(f.GetPackage()), f.MessageType, f.EnumType, f.Extension)
	for _, s := range f.Service {
		c.addOptions(s.GetOptions().GetUninterpretedOption())
		for _, m := range s.Method {
			c.searches += 2
			c.addOptions(m.GetOptions().GetUninterpretedOption())
		}
	}
	c.searches *= 2 + strings.Count(f.GetPackage(), ".") // a name is tried in each parent package
	return c
}

func (c *census) addScope(nameBytes int, messages []*descriptorpb.DescriptorProto, enums []*descriptorpb.EnumDescriptorProto,
	extensions []*descriptorpb.FieldDescriptorProto) {
	c.types += len(messages) + len(extensions)
	c.listLookups += len(extensions)
	c.addFields(nameBytes, extensions)
	for _, e := range enums {
		c.addName(nameBytes, e.GetName())
		c.addOptions(e.GetOptions().GetUninterpretedOption())
		c.longestList = max(c.longestList, len(e.Value))
		for _, v := range e.Value {
			c.addName(nameBytes, v.GetName())
			c.addOptions(v.GetOptions().GetUninterpretedOption())
		}
	}
	for _, m := range messages {
		inner := c.addName(nameBytes, m.GetName())
		c.addOptions(m.GetOptions().GetUninterpretedOption())
		c.addFields(inner, m.Field)
		c.longestList = max(c.longestList, len(m.Field), len(m.ExtensionRange))
		c.steps += 2 * len(m.Field) * len(m.OneofDecl)
		for _, o := range m.OneofDecl {
			c.addOptions(o.GetOptions().GetUninterpretedOption())
		}
		for _, r := range m.ExtensionRange {
			if c.steps < parseSteps { // many ranges can share many options
				c.addOptions(r.GetOptions().GetUninterpretedOption())
			}
		}
		c.addScope(inner, m.NestedType, m.EnumType, m.Extension)
	}
}

func (c *census) addFields(nameBytes int, fields []*descriptorpb.FieldDescriptorProto) {
	for _, f := range fields {
		c.addName(nameBytes, f.GetName())
		c.addOptions(f.GetOptions().GetUninterpretedOption())
		if f.TypeName != nil {
			c.searches++
		}
		if f.Extendee != nil {
			c.searches++
		}
	}
}

// addName returns the length of the full name.
func (c *census) addName(scopeBytes int, name string) int {
	n := scopeBytes + 1 + len(name)
	if n > maxFullNameBytes {
		c.longName = name
	}
	c.steps += 8 * n
	return n
}

func (c *census) addOptions(options []*descriptorpb.UninterpretedOption) {
	for _, o := range options {
		literal := o.GetAggregateValue()
		fields := len(o.Name) + strings.Count(literal, " ")/2 // a space separates the tokens
		extensions := strings.Count(literal, "[")
		for _, part := range o.Name {
			if part.GetIsExtension() {
				extensions++
			}
		}
		c.steps += 5*stepsPerToken*fields + len(o.StringValue) + len(literal) + fields*min(len(literal), 1<<15)/32
		c.listLookups += fields
		c.searches += 2 + extensions
		c.extensions += extensions
	}
}

// linkSteps estimates the work of linking the file and interpreting its options.
func (c *census) linkSteps(search searchCost, longestList int) int {
	steps := float64(c.steps) + float64(c.searches)*float64(100+search.byName) + float64(c.extensions)*float64(search.byNumber) +
		2*float64(c.listLookups)*float64(longestList)
	return int(min(steps, parseSteps+1))
}
