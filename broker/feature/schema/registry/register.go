package registry

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/registry/catalog"
	"millrace/broker/feature/schema/schemas"
)

// maxVersions bounds the versions of one subject, the deleted ones included. Many requests go through all of them.
const maxVersions = 10_000

// errOutdated means that the subject has changed since the candidate was compared with it.
var errOutdated = errors.New("the subject has changed")

type registered struct {
	ID      int32  `json:"id"`
	Version int32  `json:"version"`
	GUID    string `json:"guid,omitempty"`
}

func registeredAs(v *catalog.Version) registered {
	return registered{v.ID, v.Number, schema.ID{GUID: v.GUID}.String()}
}

func (r *request) register() (any, error) {
	if err := checkSubject(r.subject); err != nil {
		return nil, err
	}
	for {
		answer, err := r.tryRegister()
		if err != errOutdated {
			return answer, err
		}
		if r.term, err = r.store.open(r.ctx); err != nil {
			return nil, err
		}
	}
}

func (r *request) tryRegister() (answer registered, _ error) {
	var x *candidate
	same, err := inSlot(r, func() (_ *catalog.Version, err error) {
		if x, err = r.readCandidate(); err != nil {
			return nil, err
		}
		if same, err := r.findSame(x, false); err != nil || same != nil {
			return same, err
		}
		if x.invalid != nil {
			return nil, x.invalid
		}
		return nil, r.checkNew(x)
	})
	if err != nil {
		return answer, err
	}
	if same != nil {
		return registeredAs(same), nil
	}
	var name catalog.Name
	err = r.store.change(r.ctx, r.from.user(), func(t *term) (records []catalog.Record, err error) {
		if t.replica != r.term.replica || t.replica != nil && t != r.term || !x.isCurrent(t.catalog, r.subject) {
			return nil, errOutdated
		}
		if name, answer.ID, err = r.place(t, x); err != nil {
			return nil, err
		}
		guid, err := x.guid(t.catalog, answer.ID)
		if err != nil {
			return nil, err
		}
		r.audited = fmt.Sprintf("version=%d id=%d", name.Number, answer.ID)
		return r.owned(t.catalog.Add(name, answer.ID, guid, x.Content, r.store.origin(t), cmp.Or(x.wanted.TimeMs, r.opts.NowMs()))), nil
	})
	answer.Version = name.Number
	v, _ := read(r.term, func(c *catalog.Catalog) (*catalog.Version, error) { return c.Version(name), nil })
	if v != nil && v.ID == answer.ID { // unless the leadership has just ended
		answer = registeredAs(v)
	}
	return answer, err
}

// guid returns the GUID for a new schema. An import keeps the one that it had, unless an equal schema has that.
func (x *candidate) guid(c *catalog.Catalog, id int32) ([16]byte, error) {
	had, named := schema.ParseGUID(x.wanted.GUID)
	if !named {
		had.GUID = x.ForeignGUID()
	}
	holder := c.Schema(had)
	usable := holder == nil && c.Schema(schema.ID{Number: id}) == nil || holder != nil && holder.Digest() == x.Digest()
	switch {
	case x.wanted.GUID != "" && !(named && usable):
		return had.GUID, refuse(schemas.NotPermitted, "The GUID %.40q is malformed or in use, or the ID has another one", x.wanted.GUID)
	case x.mode == importMode && holder == nil:
		return had.GUID, nil
	}
	return x.NewGUID(id), nil
}

// owned makes records count against the caller's share.
func (r *request) owned(records []catalog.Record) []catalog.Record {
	for i := range records {
		records[i].Owner = r.from.user()
	}
	return records
}

func (x *candidate) isCurrent(c *catalog.Catalog, subject string) bool {
	return x.revisions == revisionsOf(c, subject) && !slices.ContainsFunc(x.referred, func(v *catalog.Version) bool { return c.Version(v.Name) != v })
}

// checkNew decides whether the candidate may become a new version. It must be called in a slot.
func (r *request) checkNew(x *candidate) error {
	if err := r.need(kmsg.ACLOperationWrite); err != nil {
		return err
	}
	if x.mode == importMode {
		if x.wanted.ID <= 0 {
			return refuse(schemas.NotPermitted, "Subject %s is in import mode, so the request needs an id", r.subject)
		}
		return r.needOnCluster(alterConfigs) // an ID concerns all subjects
	}
	switch deleted := slices.IndexFunc(x.referred, func(v *catalog.Version) bool { return v.Deleted }); {
	case x.mode != readWrite:
		return r.readOnly()
	case x.wanted.ID > 0:
		return refuse(schemas.NotPermitted, "Subject %s is not in import mode, which an id needs", r.subject)
	case deleted >= 0:
		return &schema.SyntaxError{Message: fmt.Sprintf("it refers to version %d of subject %q, which is deleted", x.referred[deleted].Number, x.referred[deleted].Subject)}
	}
	x.Metadata, x.RuleSet = x.merged.Metadata, x.merged.RuleSet
	if len(x.Metadata)+len(x.RuleSet) > maxMetadataBytes {
		return errSchemaTooLarge
	}
	messages, err := r.conflicts(x, x.priors())
	if len(messages) > 0 {
		return refuse(schemas.Incompatible, "Schema being registered is incompatible with an earlier schema for subject %q, whose level is %s, details: [%s]",
			r.subject, x.level.name, strings.Join(messages, "; "))
	}
	return err
}

// place chooses the number and the ID of a new version.
func (r *request) place(t *term, x *candidate) (n catalog.Name, id int32, _ error) {
	c, last := t.catalog, int32(0)
	if len(x.versions) > 0 {
		last = x.versions[len(x.versions)-1].Number
	}
	n = catalog.Name{Subject: r.subject, Number: last + 1}
	if x.mode == importMode && x.wanted.Version > 0 {
		n.Number = x.wanted.Version
	}
	switch {
	case len(x.versions) >= maxVersions || last == math.MaxInt32:
		return n, 0, refuse(schemas.NotPermitted, "Subject %s has too many versions. The limit is %d; delete some permanently.", r.subject, maxVersions)
	case x.wanted.Version > 0 && x.wanted.Version != n.Number:
		return n, 0, &schema.SyntaxError{Message: fmt.Sprintf("version %d is not the next one, which is %d", x.wanted.Version, n.Number)}
	case c.Version(n) != nil:
		return n, 0, refuse(schemas.NotPermitted, "Subject %s already has a version %d", r.subject, n.Number)
	}
	if err := c.Admit(r.from.user(), x.Bytes(r.subject)); err != nil {
		return n, 0, refuse(schemas.NotPermitted, "The schema cannot be stored: %v. Delete schemas permanently, or give the brokers more memory.", err)
	}
	digest := x.Digest()
	if x.mode == importMode {
		if s := c.Schema(schema.ID{Number: x.wanted.ID}); s != nil && s.Digest() != digest {
			return n, 0, refuse(schemas.NotPermitted, "Overwrite new schema with id %d is not permitted.", x.wanted.ID)
		}
		if c.Schema(schema.ID{Number: x.wanted.ID}) == nil && c.WasOther(x.wanted.ID, x.forms...) {
			return n, 0, refuse(schemas.NotPermitted,
				"The ID %d belonged to another schema, which was deleted permanently. Records and caches may still use it.", x.wanted.ID)
		}
		return n, x.wanted.ID, nil
	}
	if s := c.SchemaWith(digest); s != nil {
		return n, s.ID, nil
	}
	id, ok := c.NextID(r.store.origin(t))
	if !ok {
		return n, 0, refuse(schemas.NotPermitted, "All schema IDs have been used")
	}
	return n, id, nil
}
