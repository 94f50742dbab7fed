package catalog

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"millrace/broker/feature/schema"
	"millrace/net/fair"
)

// Record is a record of the registry's topic. A nil Value is a tombstone.
type Record struct {
	Key, Value []byte
	// Owner is the user against whose share it counts. It is fair.Node if another registry has written the record.
	Owner fair.User
}

// The types of key, apart from those of Kind.
const (
	schemaKey        = "SCHEMA"
	deleteSubjectKey = "DELETE_SUBJECT"
	clearSubjectKey  = "CLEAR_SUBJECT"
	noopKey          = "NOOP"
)

// highestSubject is the subject of the NOOP record with the highest ID.
const highestSubject = "__millrace_highest_id"

// retiredPrefix and a number below maxRetired make the subject of a NOOP record with the ID of a permanently deleted schema. A later
// one may take its place, which bounds the records.
const (
	retiredPrefix = "__millrace_retired_id_"
	maxRetired    = 1 << 14
)

type key struct {
	Type    string  `json:"keytype"`
	Subject *string `json:"subject"`
	Version int32   `json:"version,omitempty"`
	Magic   int     `json:"magic"`
}

type schemaValue struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
	ID      int32  `json:"id"`
	GUID    string `json:"guid,omitempty"`
	MD5     []byte `json:"md5,omitempty"` // the GUID as Confluent's registry stores it
	Content
	TimeMs  int64 `json:"ts,omitempty"`
	Deleted bool  `json:"deleted"`
}

type deletionValue struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

type highestValue struct {
	ID     int32  `json:"id"`
	Origin string `json:"origin"`
}

type retiredValue struct {
	ID     int32  `json:"id"`
	Digest []byte `json:"digest"` // of the definition alone
}

// ErrOtherContext means that a record belongs to a context other than the default one. Each context has IDs of its own.
var ErrOtherContext = errors.New("schema contexts are not supported")

// InOtherContext reports whether a subject has the form :.CONTEXT:NAME.
func InOtherContext(subject string) bool { return strings.HasPrefix(subject, ":.") }

// Apply applies the next record, and copies what it keeps of it. After an error the record has had no effect, except that its ID
// is never assigned, or that its version has the text that the ID had before.
func (c *Catalog) Apply(r Record) error {
	var k key
	if err := json.Unmarshal(r.Key, &k); err != nil {
		return fmt.Errorf("decode the key: %w", err)
	}
	name := Global
	if k.Subject != nil {
		name = *k.Subject
	}
	if InOtherContext(name) {
		return ErrOtherContext
	}
	s := c.subjects[name]
	if s == nil {
		s = &subject{}
		c.subjects[name] = s
	}
	c.revision++
	s.revision = c.revision
	err := c.applyTo(s, k, name, r)
	if len(s.versions) == 0 && len(s.settings) == 0 && len(s.deletion.keys) == 0 {
		delete(c.subjects, name)
	}
	return err
}

func (c *Catalog) applyTo(s *subject, k key, name string, r Record) error {
	switch k.Type {
	case schemaKey:
		return c.applySchema(s, Name{name, k.Version}, r)
	case string(Config), string(Mode):
		return c.applySettings(s, Kind(k.Type), r)
	case deleteSubjectKey:
		return c.applyDeletion(s, r)
	case clearSubjectKey:
		for _, v := range slices.Clone(s.versions) {
			if v.Deleted && r.Value != nil {
				c.remove(s, v.Number)
			}
		}
	case noopKey:
		var h highestValue
		if name == highestSubject && json.Unmarshal(r.Value, &h) == nil {
			c.highestID, c.origin = max(c.highestID, h.ID), h.Origin
		}
		var x retiredValue
		if strings.HasPrefix(name, retiredPrefix) && json.Unmarshal(r.Value, &x) == nil && len(x.Digest) == len(Digest{}) {
			c.retired[x.ID%maxRetired] = x
		}
	}
	return nil // other types belong to features that this registry lacks
}

func (x *stored) addKey(key []byte) {
	if !slices.ContainsFunc(x.keys, func(k []byte) bool { return bytes.Equal(k, key) }) {
		x.keys = append(x.keys, bytes.Clone(key))
	}
}

func (c *Catalog) applySchema(s *subject, n Name, r Record) error {
	if r.Value == nil {
		c.remove(s, n.Number)
		return nil
	}
	var x schemaValue
	if err := json.Unmarshal(r.Value, &x); err != nil {
		return fmt.Errorf("decode version %d of subject %.200q: %w", n.Number, n.Subject, err)
	}
	c.highestID = max(c.highestID, x.ID)
	x.Content = x.Tidy()
	digest, other := x.Digest(), c.byID[x.ID]
	var respelled error
	switch {
	case x.ID <= 0 || n.Number <= 0 || n.Subject == Global:
		return fmt.Errorf("version %d of subject %.200q has the ID %d", n.Number, n.Subject, x.ID)
	case other != nil && other.digest != digest && (len(other.uses) > 1 || c.Version(n) == nil || c.Version(n).Schema != other):
		// Registries have stored one schema in several spellings. Records are decoded by ID, so there can be only one.
		x.Content, digest = other.Content, other.digest
		respelled = fmt.Errorf("version %d of subject %.200q has the ID %d, and gets the other text that this ID already has", n.Number, n.Subject, x.ID)
	}
	v := &Version{Name: n, TimeMs: x.TimeMs, Deleted: x.Deleted, stored: &stored{}, respelled: respelled != nil}
	if old := c.Version(n); old != nil {
		v.stored.keys = old.stored.keys
		c.remove(s, n.Number)
	}
	if v.Schema = c.byID[x.ID]; v.Schema == nil {
		v.Schema = c.addSchema(x, digest, r.Owner)
	}
	v.uses[n] = struct{}{}
	v.stored.addKey(r.Key)
	c.ledger.Set(&v.stored.holding, fair.Holding{User: r.Owner, Amount: v.Bytes(n.Subject)})
	for _, ref := range v.References {
		target := Name{ref.Subject, ref.Version}
		if c.referrers[target] == nil {
			c.referrers[target] = map[Name]struct{}{}
		}
		c.referrers[target][n] = struct{}{}
	}
	i, _ := search(s.versions, n.Number)
	s.versions = slices.Insert(s.versions, i, v)
	c.versions++
	return respelled
}

// Tidy returns the content with one spelling for what is absent, and with its JSON in one form.
func (c Content) Tidy() Content {
	if c.Type == schema.Avro {
		c.Type = ""
	}
	if len(c.References) == 0 {
		c.References = nil
	}
	c.Metadata, c.RuleSet = tidyJSON(c.Metadata), tidyJSON(c.RuleSet)
	return c
}

// tidyJSON sorts the keys of an object and drops its null members. It returns nil if none remains, or for any other value.
func tidyJSON(text json.RawMessage) json.RawMessage {
	var members map[string]any
	if len(text) == 0 {
		return nil
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	_ = d.Decode(&members)
	maps.DeleteFunc(members, func(_ string, value any) bool { return value == nil })
	if len(members) == 0 {
		return nil
	}
	return encode(members)
}

func (c *Catalog) addSchema(x schemaValue, digest Digest, owner fair.User) *Schema {
	s := &Schema{Content: x.Content, ID: x.ID, Owner: owner, digest: digest, uses: map[Name]struct{}{}}
	if id, ok := schema.ParseGUID(x.GUID); ok {
		s.GUID = id.GUID
	} else if len(x.MD5) == len(s.GUID) {
		s.GUID = [16]byte(x.MD5)
	} else {
		s.GUID = x.ForeignGUID()
	}
	c.byID[s.ID] = s
	c.byGUID[s.GUID] = append(c.byGUID[s.GUID], s)
	c.byDigest[digest] = append(c.byDigest[digest], s)
	return s
}

// remove forgets a version, if it exists.
func (c *Catalog) remove(s *subject, number int32) {
	i, found := search(s.versions, number)
	if !found {
		return
	}
	v := s.versions[i]
	s.versions = slices.Delete(s.versions, i, i+1)
	c.versions--
	c.ledger.Release(&v.stored.holding)
	for _, ref := range v.References {
		target := Name{ref.Subject, ref.Version}
		delete(c.referrers[target], v.Name)
		if len(c.referrers[target]) == 0 {
			delete(c.referrers, target)
		}
	}
	delete(v.uses, v.Name)
	if len(v.uses) == 0 {
		delete(c.byID, v.ID)
		unlist(c.byGUID, v.GUID, v.Schema)
		unlist(c.byDigest, v.digest, v.Schema)
	}
}

func unlist[K comparable](index map[K][]*Schema, k K, s *Schema) {
	index[k] = slices.DeleteFunc(index[k], func(other *Schema) bool { return other == s })
	if len(index[k]) == 0 {
		delete(index, k)
	}
}

func (c *Catalog) applyDeletion(s *subject, r Record) error {
	if r.Value == nil {
		s.deletion.keys = nil
		return nil
	}
	var x deletionValue
	if err := json.Unmarshal(r.Value, &x); err != nil {
		return fmt.Errorf("decode the deletion of a subject: %w", err)
	}
	s.deletion.addKey(r.Key)
	for i, v := range s.versions {
		if v.Number <= x.Version && !v.Deleted {
			deleted := *v
			deleted.Deleted = true
			s.versions[i] = &deleted
		}
	}
	return nil
}

func (c *Catalog) applySettings(s *subject, kind Kind, r Record) error {
	x := s.settings[kind]
	if r.Value == nil {
		if x != nil {
			c.ledger.Release(&x.holding)
			delete(s.settings, kind)
		}
		return nil
	}
	var values Settings
	if err := json.Unmarshal(r.Value, &values); err != nil || values == nil {
		return fmt.Errorf("a %s record is not a JSON object", kind)
	}
	maps.DeleteFunc(values, func(name string, value json.RawMessage) bool {
		return name == "subject" || name == "offset" || name == "ts" || string(value) == "null"
	})
	if s.settings == nil {
		s.settings = map[Kind]*setting{}
	}
	if x == nil {
		x = &setting{}
		s.settings[kind] = x
	}
	x.values = values
	x.addKey(r.Key)
	c.ledger.Set(&x.holding, fair.Holding{User: r.Owner, Amount: r.Bytes()})
	return nil
}

// Bytes estimates the memory of the Settings in a record.
func (r Record) Bytes() int64 { return int64(entryBytes + 2*len(r.Key) + len(r.Value)) }
