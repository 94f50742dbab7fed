package registry

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/avro"
	"millrace/broker/feature/schema/protobuf"
	"millrace/broker/feature/schema/registry/catalog"
	"millrace/broker/feature/schema/schemas"
)

// latest is the number that stands for the highest version of a subject.
const latest = -1

func describeVersion(v *catalog.Version) schemas.Version {
	x := describeSchema(v.Schema)
	x.Subject, x.Version, x.ID, x.TimeMs, x.Deleted = v.Subject, v.Number, v.ID, v.TimeMs, v.Deleted
	return x
}

func describeSchema(s *catalog.Schema) schemas.Version {
	return schemas.Version{GUID: schema.ID{GUID: s.GUID}.String(), Definition: s.Definition, Metadata: s.Metadata, RuleSet: s.RuleSet}
}

// schemaID returns the ID in the path, and whether it is well-formed.
func (r *request) schemaID() (schema.ID, bool) {
	if r.route.path[1] == "guids" {
		return schema.ParseGUID(r.id)
	}
	n, err := strconv.ParseInt(r.id, 10, 32)
	return schema.ID{Number: int32(n)}, err == nil && n > 0
}

// withSchema calls f with the schema that the path names, while the catalog does not change.
func (r *request) withSchema(f func(*catalog.Catalog, *catalog.Schema)) error {
	id, valid := r.schemaID()
	return r.term.read(func(c *catalog.Catalog) error {
		s := c.Schema(id)
		if s == nil || !valid {
			return r.schemaNotFound(c.HighestID())
		}
		f(c, s)
		return nil
	})
}

func (r *request) schemaNotFound(highest int32) error {
	missing := refuse(schemas.SchemaNotFound, "Schema %.40s not found", r.id)
	missing.HighestID = &highest
	return missing
}

func (r *request) getSchema() (any, error) {
	var answer struct {
		schemas.Version
		MaxID int32 `json:"maxId,omitempty"`
	}
	err := r.withSchema(func(c *catalog.Catalog, s *catalog.Schema) {
		answer.Version = describeSchema(s)
		if r.from == nil {
			answer.Owner = s.Owner.String()
		}
		if r.flag("fetchMaxId") {
			answer.MaxID = c.HighestID()
		}
	})
	if err == nil {
		answer.Version, err = r.formatted(answer.Version)
	}
	return answer, err
}

func (r *request) getSchemaText() (any, error) {
	var v schemas.Version
	err := r.withSchema(func(_ *catalog.Catalog, s *catalog.Schema) { v = describeSchema(s) })
	if err == nil {
		v, err = r.formatted(v)
	}
	return plainText(v.Text), err
}

// formatted replaces the text of a Protobuf schema with its descriptor, or inlines the references of an Avro schema, if the request
// asks for that.
func (r *request) formatted(v schemas.Version) (_ schemas.Version, err error) {
	switch format := strings.ToLower(r.query.Get("format")); {
	case format == "serialized" && v.Type == schema.Protobuf:
		err = r.inSlot(func() error {
			parsed, err := r.parseStored(v.Definition)
			if err == nil {
				v.Text = protobuf.Serialized(parsed)
			}
			return err
		})
	case format == "resolved" && v.Language() == schema.Avro && len(v.References) > 0:
		err = r.inSlot(func() error {
			imports, err := r.importsOf(v.Definition)
			if err == nil {
				v.Text, err = avro.Resolved(v.Text, imports)
			}
			return err
		})
	}
	return v, err
}

type subjectVersion struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// usesOfSchema returns the versions with the schema that the caller may see, in order.
func (r *request) usesOfSchema() (uses []subjectVersion, _ error) {
	if r.from != nil {
		if r.work.Acquire(r.ctx, r.from.user(), 1) != nil {
			return nil, errBusy
		}
		defer r.work.Release(r.from.user(), 1)
	}
	err := r.withSchema(func(c *catalog.Catalog, s *catalog.Schema) {
		versions := c.Uses(s)
		if r.query.Has(schemas.OnlySubject) {
			versions = slices.Values(c.Versions(r.query.Get(schemas.OnlySubject)))
		}
		for v := range versions {
			if v.Schema == s && r.lists(v) {
				uses = append(uses, subjectVersion{v.Subject, v.Number})
			}
		}
	})
	uses = slices.DeleteFunc(uses, func(u subjectVersion) bool { return !r.maySee(u.Subject) })
	slices.SortFunc(uses, func(a, b subjectVersion) int {
		return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version))
	})
	return uses, err
}

// lists applies the parameters deleted and deletedOnly.
func (r *request) lists(v *catalog.Version) bool {
	if r.flag("deletedOnly") {
		return v.Deleted
	}
	return !v.Deleted || r.flag("deleted") || r.flag("deletedAsNegative")
}

func (r *request) getVersionsOfSchema() (any, error) {
	uses, err := r.usesOfSchema()
	if err != nil {
		return nil, err
	}
	return page(r, uses)
}

func (r *request) getSubjectsOfSchema() (any, error) {
	uses, err := r.usesOfSchema()
	if err != nil {
		return nil, err
	}
	var names []string
	for _, u := range uses {
		names = append(names, u.Subject)
	}
	return page(r, slices.Compact(names))
}

func (r *request) getIDsOfSchema() (answer any, _ error) {
	err := r.withSchema(func(_ *catalog.Catalog, s *catalog.Schema) { answer = []map[string]any{{"context": ".", "id": s.ID}} })
	return answer, err
}

// subjects returns the subjects with the request's prefix that have a version to list and that the caller may see, in order.
func (r *request) subjects() (names []string) {
	prefix := strings.TrimPrefix(strings.TrimPrefix(r.query.Get("subjectPrefix"), anyContext), defaultContext)
	onlyDeleted, after := r.flag("deletedOnly"), r.query.Get(schemas.After)
	if after != "" {
		r.query.Del("offset")
	}
	_ = r.term.read(func(c *catalog.Catalog) error {
		for name := range c.Subjects() {
			if versions := c.Versions(name); strings.HasPrefix(name, prefix) && slices.ContainsFunc(versions, r.lists) && !(onlyDeleted && hasLive(versions)) {
				names = append(names, name)
			}
		}
		return nil
	})
	names = slices.DeleteFunc(names, func(name string) bool { return name <= after || !r.maySee(name) })
	slices.Sort(names)
	return names
}

func isLive(v *catalog.Version) bool           { return !v.Deleted }
func hasLive(versions []*catalog.Version) bool { return slices.ContainsFunc(versions, isLive) }

// filter returns a new slice with the versions that fit.
func filter(versions []*catalog.Version, fits func(*catalog.Version) bool) []*catalog.Version {
	return slices.DeleteFunc(slices.Clone(versions), func(v *catalog.Version) bool { return !fits(v) })
}

func (r *request) listSubjects() (names any, _ error) {
	err := r.inSlot(func() (err error) {
		names, err = page(r, r.subjects())
		return err
	})
	return names, err
}

func (r *request) listSchemas() (any, error) {
	var all []*catalog.Version
	err := r.inSlot(func() error {
		names := r.subjects()
		return r.term.read(func(c *catalog.Catalog) error {
			for _, name := range names {
				versions := filter(c.Versions(name), r.lists)
				if r.flag("latestOnly") {
					versions = versions[max(len(versions)-1, 0):]
				}
				all = append(all, versions...)
			}
			return nil
		})
	})
	if err != nil {
		return nil, err
	}
	p := r.newPage()
	for _, v := range all {
		if !p.add(describeVersion(v)) {
			break
		}
	}
	return p.answer()
}

func (r *request) subjectNotFound() error {
	return refuse(schemas.SubjectNotFound, "Subject '%.512s' not found.", r.subject)
}

// listedVersions returns the versions of the request's subject that its parameters select. There is at least one.
func (r *request) listedVersions() (versions []*catalog.Version, _ error) {
	err := r.term.read(func(c *catalog.Catalog) error {
		if versions = filter(c.Versions(r.subject), r.lists); len(versions) == 0 {
			return r.subjectNotFound()
		}
		return nil
	})
	return versions, err
}

func numbersOf(versions []*catalog.Version) (numbers []int32) {
	for _, v := range versions {
		numbers = append(numbers, v.Number)
	}
	return numbers
}

func (r *request) listVersions() (any, error) {
	versions, err := r.listedVersions()
	if err != nil {
		return nil, err
	}
	numbers := numbersOf(versions)
	for i, v := range versions {
		if v.Deleted && r.flag("deletedAsNegative") {
			numbers[i] = -v.Number
		}
	}
	return page(r, numbers)
}

// versionName returns the version that the path names. Its number may be latest.
func (r *request) versionName() (catalog.Name, error) {
	n, err := strconv.ParseInt(r.version, 10, 32)
	if strings.EqualFold(r.version, "latest") {
		n, err = latest, nil
	}
	if err != nil || n <= 0 && n != latest {
		return catalog.Name{}, refuse(schemas.InvalidVersion,
			"The specified version '%.40s' is not a valid version id. Allowed values are between [1, 2^31-1] and the string \"latest\"", r.version)
	}
	return catalog.Name{Subject: r.subject, Number: int32(n)}, nil
}

// find returns a version whose number may be latest, or nil.
func find(c *catalog.Catalog, n catalog.Name, alsoDeleted bool) *catalog.Version {
	if n.Number != latest {
		if v := c.Version(n); v != nil && (alsoDeleted || !v.Deleted) {
			return v
		}
		return nil
	}
	for _, v := range slices.Backward(c.Versions(n.Subject)) {
		if alsoDeleted || !v.Deleted {
			return v
		}
	}
	return nil
}

// findVersion returns the version that the path names.
func (r *request) findVersion(c *catalog.Catalog, alsoDeleted bool) (*catalog.Version, error) {
	n, err := r.versionName()
	v := find(c, n, alsoDeleted)
	switch {
	case err != nil:
		return nil, err
	case v != nil:
		return v, nil
	case find(c, catalog.Name{Subject: r.subject, Number: latest}, alsoDeleted) == nil:
		return nil, r.subjectNotFound()
	}
	return nil, refuse(schemas.VersionNotFound, "Version %d not found.", n.Number)
}

func (r *request) describeNamedVersion() (answer schemas.Version, _ error) {
	err := r.term.read(func(c *catalog.Catalog) error {
		v, err := r.findVersion(c, r.flag("deleted"))
		if err == nil {
			answer = describeVersion(v)
		}
		return err
	})
	if err == nil {
		answer, err = r.formatted(answer)
	}
	return answer, err
}

func (r *request) getVersion() (any, error) { return r.describeNamedVersion() }

func (r *request) getVersionText() (any, error) {
	v, err := r.describeNamedVersion()
	return plainText(v.Text), err
}

func (r *request) listReferrers() (any, error) {
	var ids []int32
	err := r.term.read(func(c *catalog.Catalog) error {
		v, err := r.findVersion(c, true)
		if err != nil {
			return err
		}
		for referrer := range c.Referrers(v.Name) {
			if r.lists(referrer) {
				ids = append(ids, referrer.ID)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	slices.Sort(ids)
	return page(r, slices.Compact(ids))
}

// getByMetadata returns the latest version whose metadata has the properties in the parameters key and value.
func (r *request) getByMetadata() (any, error) {
	versions, err := r.listedVersions()
	keys, values := r.query["key"], r.query["value"]
	if err != nil {
		return nil, err
	}
	var found *catalog.Version
	err = r.inSlot(func() error {
		for _, v := range slices.Backward(versions) {
			var metadata struct{ Properties map[string]string }
			_ = json.Unmarshal(v.Metadata, &metadata) // other metadata has no properties
			matches := len(keys) == len(values)
			for i := 0; matches && i < len(keys); i++ {
				value, ok := metadata.Properties[keys[i]]
				matches = ok && value == values[i]
			}
			if matches {
				found = v
				return nil
			}
		}
		return refuse(schemas.SchemaNotFound, "Schema not found")
	})
	if err != nil {
		return nil, err
	}
	return r.formatted(describeVersion(found))
}
