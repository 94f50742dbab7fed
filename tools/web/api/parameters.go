package api

import (
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// maxNameBytes bounds a parameter or a name, well below the 32,767 bytes of a string in a Kafka request.
const maxNameBytes = 4096

// parameters reads the query of a request. A handler reads all that it needs, and then checks invalid.
type parameters struct {
	values  url.Values
	invalid error // the first mistake
}

// parseParameters refuses an unknown name, because a misspelled one would silently select other records.
func parseParameters(query, known string) (p parameters) {
	var err error
	if p.values, err = url.ParseQuery(query); err != nil {
		p.refuse("%v", err)
	}
	for name := range p.values {
		if known == "" {
			p.refuse("unknown parameter %.40q; this operation has none", name)
		} else if !slices.Contains(strings.Fields(known), name) {
			p.refuse("unknown parameter %.40q; the parameters are %s", name, strings.ReplaceAll(known, " ", ", "))
		}
	}
	return p
}

func (p *parameters) refuse(format string, args ...any) {
	if p.invalid == nil {
		p.invalid = badRequest(format, args...)
	}
}

// single returns the value of a parameter, of any length.
func (p *parameters) single(name string) string {
	if len(p.values[name]) > 1 {
		p.refuse("give %s only once", name)
	}
	return p.values.Get(name)
}

func (p *parameters) text(name string) string { return p.checkText(name, p.single(name)) }

func (p *parameters) checkText(name, value string) string {
	if len(value) > maxNameBytes || !utf8.ValidString(value) {
		p.refuse("%s must be UTF-8 of at most %d bytes", name, maxNameBytes)
	}
	return value
}

func (p *parameters) integer(name string, otherwise, least, most int) int {
	if !p.values.Has(name) {
		return otherwise
	}
	return p.parseInteger(name, p.single(name), least, most)
}

func (p *parameters) parseInteger(name, text string, least, most int) int {
	n, err := strconv.Atoi(text)
	if err != nil || n < least || n > most {
		p.refuse("%s must be an integer from %d to %d", name, least, most)
	}
	return n
}

// choice returns the index of the value among the choices, of which the first is the default.
func (p *parameters) choice(name string, choices ...string) int {
	i := slices.Index(choices, p.single(name))
	if i < 0 && p.values.Has(name) {
		p.refuse("%s must be one of %s", name, strings.Join(choices, ", "))
	}
	return max(i, 0)
}

func (p *parameters) partitions() (partitions []int32) {
	for _, text := range p.values["partition"] {
		partitions = append(partitions, int32(p.parseInteger("partition", text, 0, math.MaxInt32)))
	}
	return partitions
}

// name returns a part of the path.
func (r *request) name(part string) string { return r.checkText(part, r.PathValue(part)) }

// pageOf returns the items that skip and limit select from a list inside a description. By default those are all.
func pageOf[T any](p *parameters, items []T) []T {
	skip, limit := p.integer("skip", 0, 0, math.MaxInt32), p.integer("limit", len(items), 1, math.MaxInt32)
	if p.invalid != nil {
		return nil
	}
	items = items[min(skip, len(items)):]
	return append([]T{}, items[:min(limit, len(items))]...) // not null
}
