package catalog

import (
	"cmp"
	"crypto/md5"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"iter"
	"maps"
	"slices"
	"sync/atomic"

	"millrace/broker/feature/schema"
	"millrace/net/fair"
)

// Content is what an ID stands for.
type Content struct {
	schema.Definition
	Metadata json.RawMessage `json:"metadata,omitempty"`
	RuleSet  json.RawMessage `json:"ruleSet,omitempty"`
}

// Digest identifies a Content.
type Digest [sha256.Size]byte

// Digest returns the same for equal contents.
func (c Content) Digest() Digest {
	h := sha256.New()
	write := func(field []byte) {
		h.Write(binary.BigEndian.AppendUint32(nil, uint32(len(field))))
		h.Write(field)
	}
	for _, field := range [][]byte{[]byte(c.Language()), []byte(c.Text), c.Metadata, c.RuleSet} {
		write(field)
	}
	for _, r := range c.References {
		write([]byte(r.Name))
		write(binary.BigEndian.AppendUint32([]byte(r.Subject), uint32(r.Version)))
	}
	return Digest(h.Sum(nil))
}

// NewGUID returns the GUID for a new schema. No other content or ID can be made to have it.
func (c Content) NewGUID(id int32) [16]byte {
	d := c.Digest()
	sum := sha256.Sum256(binary.BigEndian.AppendUint32(d[:], uint32(id)))
	return [16]byte(sum[:])
}

// ForeignGUID returns the GUID for a schema of another registry that has come without one. That may have derived it like this.
func (c Content) ForeignGUID() [16]byte {
	b := []byte(c.Text)
	for _, r := range c.References {
		b = binary.BigEndian.AppendUint32(append(append(b, r.Name...), r.Subject...), uint32(r.Version))
	}
	return md5.Sum(append(append(b, c.Metadata...), c.RuleSet...))
}

// Bytes estimates the memory of one version with the content.
func (c Content) Bytes(subject string) int64 {
	n := entryBytes + 2*len(subject) + len(c.Text) + len(c.Metadata) + len(c.RuleSet)
	for _, r := range c.References {
		n += referenceBytes + len(r.Name) + len(r.Subject)
	}
	return int64(n)
}

// The memory of a version or a setting apart from its texts, and of a reference.
const entryBytes, referenceBytes = 768, 256

// Schema is a Content with its ID.
type Schema struct {
	Content
	ID    int32
	GUID  [16]byte
	Owner fair.User // of its first Record
	// Forms is for the caller, which may store the digests of the schema's other texts once it has parsed it.
	Forms atomic.Pointer[Forms]

	digest Digest
	uses   map[Name]struct{}
}

// IsCanonical reports whether this registry has written the text, which then is a result of schema.Schema.Text.
func (s *Schema) IsCanonical() bool { return s.Owner != fair.Node }

// Forms has the digests of a schema.Definition with its canonical and its normalized text.
type Forms struct{ Text, Normalized Digest }

// Name names a version.
type Name struct {
	Subject string
	Number  int32
}

// Version is one version of a subject.
type Version struct {
	Name
	*Schema
	TimeMs  int64
	Deleted bool // it can still be read by its ID

	stored    *stored
	respelled bool // its record has another text for the ID
}

// stored describes the records of something.
type stored struct {
	keys    [][]byte // each form in which the key has occurred
	holding fair.Holding
}

// Settings is the value of a CONFIG or a MODE record.
type Settings map[string]json.RawMessage

// Text returns a setting that is a string, or "".
func (s Settings) Text(name string) (text string) {
	_ = json.Unmarshal(s[name], &text) // any other value counts as not set
	return text
}

// Kind says which Settings are meant.
type Kind string

// The kinds of Settings.
const (
	Config Kind = "CONFIG"
	Mode   Kind = "MODE"
)

// Global is the subject whose Settings apply to all subjects.
const Global = ""

type setting struct {
	stored
	values Settings
}

type subject struct {
	versions []*Version // by number
	settings map[Kind]*setting
	deletion stored // of DELETE_SUBJECT
	revision int64
}

// Catalog is the state of a registry.
type Catalog struct {
	ledger    *fair.Ledger
	subjects  map[string]*subject
	byID      map[int32]*Schema
	byGUID    map[[16]byte][]*Schema
	byDigest  map[Digest][]*Schema
	referrers map[Name]map[Name]struct{}
	retired   map[int32]retiredValue
	revision  int64
	versions  int

	highestID int32
	origin    string // of the record with the highest ID
}

// New returns an empty catalog, whose memory is charged to the users in an unused ledger.
func New(ledger *fair.Ledger) *Catalog {
	return &Catalog{
		ledger: ledger, subjects: map[string]*subject{}, byID: map[int32]*Schema{}, byGUID: map[[16]byte][]*Schema{},
		byDigest: map[Digest][]*Schema{}, referrers: map[Name]map[Name]struct{}{}, retired: map[int32]retiredValue{},
	}
}

// Admit returns an error that names the limit unless a user may store n more bytes.
func (c *Catalog) Admit(u fair.User, n int64) error {
	var trial fair.Holding
	defer c.ledger.Release(&trial)
	return c.ledger.Grow(&trial, u, n, 0)
}

// Size returns the number of versions, and the memory of the state.
func (c *Catalog) Size() (versions int, bytes int64) { return c.versions, c.ledger.Total() }

// HighestID returns a number that no ID exceeds.
func (c *Catalog) HighestID() int32 { return c.highestID }

// Schema returns the schema with an ID, or nil.
func (c *Catalog) Schema(id schema.ID) *Schema {
	if id.Number == 0 {
		return cmp.Or(c.byGUID[id.GUID]...)
	}
	return c.byID[id.Number]
}

// WasOther reports whether an ID is known to have belonged to a permanently deleted schema with none of the given definitions.
func (c *Catalog) WasOther(id int32, forms ...schema.Definition) bool {
	x := c.retired[id%maxRetired]
	return x.ID == id && !slices.ContainsFunc(forms, func(d schema.Definition) bool { return Content{Definition: d}.Digest() == Digest(x.Digest) })
}

// SchemaWith returns a schema with the given content, or nil.
func (c *Catalog) SchemaWith(d Digest) *Schema { return cmp.Or(c.byDigest[d]...) }

// Subjects returns the subjects that have versions or settings, in no particular order.
func (c *Catalog) Subjects() iter.Seq[string] { return maps.Keys(c.subjects) }

// Versions returns the versions of a subject by number, the deleted ones included. The slice is valid until the next Apply.
func (c *Catalog) Versions(name string) []*Version {
	if s := c.subjects[name]; s != nil {
		return s.versions
	}
	return nil
}

// Version returns a version, also if it is marked as deleted, or nil.
func (c *Catalog) Version(n Name) *Version {
	versions := c.Versions(n.Subject)
	if i, found := search(versions, n.Number); found {
		return versions[i]
	}
	return nil
}

func search(versions []*Version, number int32) (int, bool) {
	return slices.BinarySearchFunc(versions, number, func(v *Version, n int32) int { return cmp.Compare(v.Number, n) })
}

// Uses returns the versions that have a schema, and Referrers those that refer to a version, in no particular order.
func (c *Catalog) Uses(s *Schema) iter.Seq[*Version]   { return c.named(s.uses) }
func (c *Catalog) Referrers(n Name) iter.Seq[*Version] { return c.named(c.referrers[n]) }

func (c *Catalog) named(names map[Name]struct{}) iter.Seq[*Version] {
	return func(yield func(*Version) bool) {
		for n := range names {
			if !yield(c.Version(n)) {
				return
			}
		}
	}
}

// Settings returns the settings that a subject has of its own, or nil. The caller must not modify them.
func (c *Catalog) Settings(kind Kind, name string) Settings {
	if s := c.subjects[name]; s != nil && s.settings[kind] != nil {
		return s.settings[kind].values
	}
	return nil
}

// Revision returns a number that differs after any change of a subject's versions or settings.
func (c *Catalog) Revision(name string) int64 {
	if s := c.subjects[name]; s != nil {
		return s.revision
	}
	return 0
}
