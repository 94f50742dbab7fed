package catalog

import (
	"math"
	"strconv"

	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/schemas"
)

// MovedGap is how many IDs are left out after the records have been copied from elsewhere. The copy may lack the last ones, while
// topics have records with their IDs.
const MovedGap = 1000

func encode(v any) []byte {
	text, _ := schemas.Marshal(v) // of strings, numbers and JSON that has been decoded
	return text
}

// keyOf returns the key under which something is stored, or a new one.
func keyOf(x *stored, keyType string, n Name) []byte {
	if x != nil && len(x.keys) > 0 {
		return x.keys[len(x.keys)-1]
	}
	k := key{Type: keyType, Version: n.Number}
	if n.Subject != Global {
		k.Subject = &n.Subject
	}
	if keyType == schemaKey {
		k.Magic = 1
	}
	return encode(k)
}

func (x *stored) tombstones(records []Record) []Record {
	for _, k := range x.keys {
		records = append(records, Record{Key: k})
	}
	return records
}

// NextID returns the ID for a new schema, or false if there is none left. origin identifies the cluster and the topic.
func (c *Catalog) NextID(origin string) (int32, bool) {
	next := int64(c.highestID) + 1
	if c.highestID > 0 && c.origin != origin {
		next += MovedGap
	}
	return int32(next), next <= math.MaxInt32
}

// Add returns the records of a new version. The ID is that of a schema with this content, or is not in use.
func (c *Catalog) Add(n Name, id int32, guid [16]byte, content Content, origin string, nowMs int64) (records []Record) {
	if s := c.byID[id]; s != nil {
		content, guid = s.Content, s.GUID
	}
	if id > c.highestID {
		records = append(records, Record{Key: keyOf(nil, noopKey, Name{Subject: highestSubject}), Value: encode(highestValue{id, origin})})
	}
	value := schemaValue{Subject: n.Subject, Version: n.Number, ID: id, GUID: schema.ID{GUID: guid}.String(), Content: content, TimeMs: nowMs}
	return append(records, Record{Key: keyOf(nil, schemaKey, n), Value: encode(value)})
}

// MarkDeleted returns the records that mark a version as deleted.
func (c *Catalog) MarkDeleted(v *Version) []Record {
	return append(c.keepTextOfID(nil, v.Schema), rewrite(v, true))
}

func rewrite(v *Version, deleted bool) Record {
	value := schemaValue{
		Subject: v.Subject, Version: v.Number, ID: v.ID, GUID: schema.ID{GUID: v.GUID}.String(), Content: v.Content, TimeMs: v.TimeMs, Deleted: deleted,
	}
	return Record{Key: keyOf(v.stored, schemaKey, v.Name), Value: encode(value), Owner: v.stored.holding.User}
}

// keepTextOfID appends a replacement for each record that has another text for the ID of s. The first record of an ID decides its text,
// and compaction may remove that record after a deletion.
func (c *Catalog) keepTextOfID(records []Record, s *Schema) []Record {
	for v := range c.Uses(s) {
		if v.respelled {
			records = append(records, rewrite(v, v.Deleted))
		}
	}
	return records
}

// MarkAllDeleted returns the record that marks all versions of a subject as deleted. There must be one.
func (c *Catalog) MarkAllDeleted(name string) Record {
	s := c.subjects[name]
	value := deletionValue{name, s.versions[len(s.versions)-1].Number}
	return Record{Key: keyOf(&s.deletion, deleteSubjectKey, Name{Subject: name}), Value: encode(value)}
}

// Remove returns the records that permanently delete some versions of one subject.
func (c *Catalog) Remove(versions ...*Version) []Record {
	// The highest ID may so far be known only from one of these versions.
	records := []Record{{Key: keyOf(nil, noopKey, Name{Subject: highestSubject}), Value: encode(highestValue{c.highestID, c.origin})}}
	// Each ID is recorded with a digest, so that an import cannot give it to another schema.
	seen := map[*Schema]bool{}
	for _, v := range versions {
		if !seen[v.Schema] {
			seen[v.Schema] = true
			digest, name := Content{Definition: v.Definition}.Digest(), Name{Subject: retiredPrefix + strconv.Itoa(int(v.ID%maxRetired))}
			records = append(c.keepTextOfID(records, v.Schema), Record{Key: keyOf(nil, noopKey, name), Value: encode(retiredValue{v.ID, digest[:]})})
		}
	}
	for _, v := range versions {
		records = v.stored.tombstones(records)
	}
	if s := c.subjects[versions[0].Subject]; len(s.versions) == len(versions) {
		records = s.deletion.tombstones(records)
	}
	return records
}

// Set returns the records that replace the settings of a subject, or delete them if values is nil.
func (c *Catalog) Set(kind Kind, name string, values Settings) []Record {
	x := &setting{}
	if s := c.subjects[name]; s != nil && s.settings[kind] != nil {
		x = s.settings[kind]
	}
	if values == nil {
		return x.tombstones(nil)
	}
	return []Record{{Key: keyOf(&x.stored, string(kind), Name{Subject: name}), Value: encode(values)}}
}
