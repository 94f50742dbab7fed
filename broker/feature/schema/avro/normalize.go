package avro

import (
	"slices"
	"strings"
)

// Normalized sorts aliases, properties, and the members of objects in properties and defaults.
func (s *parsed) Normalized() string {
	v, err := parseSchemaJSON(s.text)
	if err != nil {
		panic("avro: the text of a parsed schema is not JSON: " + err.Error())
	}
	normalizeType(v)
	return string(appendJSON(make([]byte, 0, len(s.text)), v))
}

func normalizeType(v *value) {
	switch v.shape {
	case shapeArray:
		for i := range v.items {
			normalizeType(&v.items[i])
		}
	case shapeObject:
		typeName, _ := v.getString("type")
		normalizeMembers(v, typeKeys(typeName))
	}
}

// normalizeMembers normalizes a type or a field. Its properties are adjacent, because the parser has printed it.
func normalizeMembers(v *value, reserved []string) {
	properties, end := 0, 0
	for i := range v.items {
		switch member := &v.items[i]; {
		case !slices.Contains(reserved, member.key):
			properties, end = properties+1, i+1
			sortObjects(member)
		case member.key == "default":
			sortObjects(member)
		case member.key == "aliases":
			slices.SortFunc(member.items, func(a, b value) int { return strings.Compare(a.text, b.text) })
		case member.key == "fields":
			for j := range member.items {
				normalizeMembers(&member.items[j], fieldKeys)
			}
		case member.key == "type" || member.key == "items" || member.key == "values":
			normalizeType(member)
		}
	}
	slices.SortFunc(v.items[end-properties:end], compareKeys)
}

func sortObjects(v *value) {
	for i := range v.items {
		sortObjects(&v.items[i])
	}
	if v.shape == shapeObject {
		slices.SortFunc(v.items, compareKeys)
	}
}

func compareKeys(a, b value) int { return strings.Compare(a.key, b.key) }
