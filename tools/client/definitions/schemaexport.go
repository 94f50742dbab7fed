package definitions

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/schemas"
	"millrace/tools/client/registry"
)

// maxComparedBytes bounds the work on one subject, which a transitive level makes quadratic. Later versions are exported as unchecked.
const maxComparedBytes = 8 << 20

// exportSchemas adds nothing without a registry.
func (s *state) exportSchemas(out *output) error {
	stored, err := s.openSchemas()
	if stored == nil {
		return err
	}
	if err := stored.readAll(); err != nil {
		return err
	}
	for _, name := range sorted(stored.subjects) {
		of, m := stored.subjects[name], newMapping()
		for _, setting := range registrySettings {
			m.addAny(setting.Name, textNode(of.settings[setting.Name]))
		}
		if of.hasMore {
			out.warn("the file lacks the metadata, rules or further settings of %.200q", cmp.Or(name, "the registry"))
		}
		if name == "" {
			m.add("subjects", newMapping().Node)
			out.sections["schemas"] = m.Node
			continue
		}
		list, needs, err := stored.versionsNode(of, out.maxBytes/2)
		switch {
		case concernsOneSubject(err):
			out.omit(itemKey{"schemas", name}, err.Error())
		case err != nil:
			return err
		default:
			m.add("versions", list)
			out.add(itemKey{"schemas", name}, m.Node, needs...)
		}
	}
	return nil
}

// versionsNode also returns the subjects that the versions refer to.
func (s *storedSchemas) versionsNode(of *subject, room int) (*yaml.Node, []itemKey, error) {
	list, needs := &yaml.Node{Kind: yaml.SequenceNode}, map[itemKey]bool{}
	for _, v := range of.versions {
		if room -= v.bytes; room < 0 {
			return nil, nil, &schema.SyntaxError{Message: noRoom}
		}
		for _, used := range v.uses {
			needs[itemKey{"schemas", used.subject}] = true
		}
	}
	level, compared := of.settings["effective compatibility"], 0
	for i, v := range of.versions {
		for _, prior := range priors(level, of.versions[:i]) {
			compared += v.bytes + v.importBytes + prior.bytes + prior.importBytes
		}
		var reason string
		var err error
		if compared <= maxComparedBytes {
			reason, err = v.conflict(level, of.versions[:i])
		}
		n, invalid := s.versionNode(v, reason != "" || compared > maxComparedBytes)
		if err = cmp.Or(invalid, err); err != nil {
			return nil, nil, fmt.Errorf("version %d: %w", v.number, err)
		}
		list.Content = append(list.Content, n)
	}
	return list, slices.Collect(maps.Keys(needs)), nil
}

// versionNode numbers the versions of each subject from 1, as an empty registry will.
func (s *storedSchemas) versionNode(v *version, unchecked bool) (*yaml.Node, error) {
	d, err := v.definition(func(used *version) int32 {
		return int32(slices.IndexFunc(cmp.Or(s.subjects[used.subject], &subject{}).versions, used.same) + 1)
	})
	if err != nil {
		return nil, err
	}
	d.Type = d.Language()
	if body, _ := schemas.Marshal(d); len(body) > schemas.MaxBodyBytes {
		return nil, &schema.SyntaxError{Message: "it is too large for a request"}
	}
	var references []string
	for _, r := range d.References {
		if r.Version == 0 {
			return nil, &schema.SyntaxError{Message: "it refers to a deleted version of " + r.Subject}
		}
		references = append(references, registry.FormatReference(r))
	}
	m := newMapping()
	m.add("type", textNode(strings.ToLower(string(d.Type))))
	m.addAny("references", listNode(references))
	if unchecked {
		m.add("unchecked", valueNode("true"))
	}
	m.add("schema", textNode(d.Text))
	return m.Node, nil
}
