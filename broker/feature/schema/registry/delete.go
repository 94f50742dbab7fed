package registry

import (
	"fmt"
	"slices"

	"millrace/broker/feature/schema/registry/catalog"
	"millrace/broker/feature/schema/schemas"
)

// change makes a change that a read-only subject refuses.
func (r *request) change(plan func(*catalog.Catalog) ([]catalog.Record, error)) error {
	return r.store.change(r.ctx, r.from.user(), func(t *term) ([]catalog.Record, error) {
		if mode := modeOf(t.catalog, r.subject); mode != readWrite && mode != importMode {
			return nil, r.readOnly()
		}
		return plan(t.catalog)
	})
}

func (r *request) readOnly() error {
	if r.subject == catalog.Global {
		return refuse(schemas.NotPermitted, "The registry is in read-only mode")
	}
	return refuse(schemas.NotPermitted, "Subject %s is in read-only mode", r.subject)
}

// checkUnreferenced refuses to delete versions that others need. A version that is only marked as deleted can still be read by its
// ID, so it keeps its references from being deleted permanently.
func checkUnreferenced(c *catalog.Catalog, versions []*catalog.Version, permanent bool) error {
	for _, v := range versions {
		for referrer := range c.Referrers(v.Name) {
			if (permanent || !referrer.Deleted) && (referrer.Subject != v.Subject || len(versions) == 1) {
				return refuse(schemas.ReferenceExists, "One or more references exist to version %d of subject %s, such as that of schema %d.", v.Number, v.Subject, referrer.ID)
			}
		}
	}
	return nil
}

// withoutSettings adds the deletion of the subject's config and mode, which end with its last version.
func (r *request) withoutSettings(c *catalog.Catalog, records ...catalog.Record) []catalog.Record {
	return slices.Concat(records, c.Set(catalog.Config, r.subject, nil), c.Set(catalog.Mode, r.subject, nil))
}

func (r *request) deleteSubject() (any, error) {
	var numbers []int32
	permanent := r.flag("permanent")
	err := r.change(func(c *catalog.Catalog) ([]catalog.Record, error) {
		all := c.Versions(r.subject)
		versions := filter(all, func(v *catalog.Version) bool { return permanent || !v.Deleted })
		switch {
		case len(all) == 0:
			return nil, r.subjectNotFound()
		case permanent && hasLive(all):
			return nil, refuse(schemas.SubjectNotSoftDeleted, "Subject '%s' was not deleted first before being permanently deleted", r.subject)
		case len(versions) == 0:
			return nil, refuse(schemas.SubjectSoftDeleted, "Subject '%s' was soft deleted. Set permanent=true to delete permanently", r.subject)
		}
		numbers, r.audited = numbersOf(versions), fmt.Sprintf("versions=%d permanent=%t", len(versions), permanent)
		if err := checkUnreferenced(c, versions, permanent); err != nil {
			return nil, err
		}
		if permanent {
			return c.Remove(versions...), nil
		}
		return r.withoutSettings(c, c.MarkAllDeleted(r.subject)), nil
	})
	return numbers, err
}

func (r *request) deleteVersion() (any, error) {
	var number int32
	permanent := r.flag("permanent")
	err := r.change(func(c *catalog.Catalog) ([]catalog.Record, error) {
		n, _ := r.versionName() // findVersion returns the error
		v, err := r.findVersion(c, permanent || n.Number != latest)
		switch {
		case err != nil:
			return nil, err
		case permanent && !v.Deleted:
			return nil, refuse(schemas.VersionNotSoftDeleted, "Subject '%s' Version %d was not deleted first before being permanently deleted", r.subject, v.Number)
		case !permanent && v.Deleted:
			return nil, refuse(schemas.VersionSoftDeleted, "Subject '%s' Version %d was soft deleted. Set permanent=true to delete permanently", r.subject, v.Number)
		}
		number, r.audited = v.Number, fmt.Sprintf("version=%d id=%d permanent=%t", v.Number, v.ID, permanent)
		switch err := checkUnreferenced(c, []*catalog.Version{v}, permanent); {
		case err != nil:
			return nil, err
		case permanent:
			return c.Remove(v), nil
		case len(filter(c.Versions(r.subject), isLive)) == 1:
			return r.withoutSettings(c, c.MarkDeleted(v)...), nil
		}
		return c.MarkDeleted(v), nil
	})
	return number, err
}
