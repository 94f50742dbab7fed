package cache

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/formats"
	"millrace/broker/feature/schema/schemas"
	"millrace/net/fair"
)

// lookUp asks the registry. Its error wraps schema.ErrUnavailable.
func (c *Cache) lookUp(ctx context.Context, k key, before answer) (_ answer, err error) {
	if c.shared != nil { // the texts of a schema have a few megabytes
		if err := c.shared.waiting.Acquire(ctx, fair.UserOf(ctx), requestLoad); err != nil {
			return answer{}, fmt.Errorf("%w: %v", schema.ErrUnavailable, err)
		}
		defer c.shared.waiting.Release(fair.UserOf(ctx), requestLoad)
	}
	a, id := answer{at: time.Now()}, k.id
	if k.subject == "" {
		a.found, a.schema, err = c.getSchema(ctx, id, before)
		a.owner = fair.User{Name: a.found.Owner}
	} else {
		err = c.checkSubject(ctx, k)
	}
	refusal, refused := errors.AsType[*schemas.Error](err)
	_, invalid := errors.AsType[*schema.SyntaxError](err)
	switch {
	case err == nil || err == ErrOtherSubject:
		a.err = err
	case invalid:
		a.err = fmt.Errorf("%w: %v", schema.ErrUnusable, err)
		if c.opts.Logger != nil && !before.lasts() {
			c.opts.Logger.Warn("failed to parse the schema of a record", "id", id, "err", err)
		}
	case refused && (refusal.Code == schemas.SchemaNotFound || refusal.Code == schemas.Disabled):
		a.err = schema.ErrNotFound
		if refusal.Code == schemas.Disabled {
			a.err = fmt.Errorf("%w: %v", schema.ErrNotFound, err)
		}
		if refusal.HighestID != nil {
			c.noteHighest(*refusal.HighestID, a.at)
		}
	case refused && refusal.Code == http.StatusNotFound && id.Number == 0: // a registry without GUIDs
		a.err = schema.ErrNotFound
	case refused && refusal.Status() == http.StatusForbidden && !c.opts.ForBroker:
		a.err = schema.ErrForbidden
	default:
		return a, fmt.Errorf("%w: %v", schema.ErrUnavailable, err)
	}
	return a, nil
}

func (c *Cache) get(ctx context.Context, target string, answer any) error {
	return c.opts.Transport.Call(ctx, http.MethodGet, target, nil, answer)
}

// getSchema parses the schema unless that is the one of the answer before.
func (c *Cache) getSchema(ctx context.Context, id schema.ID, before answer) (found schemas.Version, _ schema.Schema, _ error) {
	if err := c.get(ctx, schemas.IDPath(id), &found); err != nil {
		return found, nil, err
	}
	found.Metadata, found.RuleSet = nil, nil
	if was := before.found; before.schema != nil && was.GUID == found.GUID && was.Text == found.Text && slices.Equal(was.References, found.References) {
		return found, before.schema, nil
	}
	parsed, err := c.parse(ctx, found.Definition, fair.User{Name: found.Owner})
	return found, parsed, err
}

func (c *Cache) checkSubject(ctx context.Context, k key) error {
	var subjects []string
	number, err := c.opts.Transport.NumberOf(ctx, k.id)
	if number != 0 {
		err = c.get(ctx, fmt.Sprintf("/schemas/ids/%d/subjects?%s=%s", number, schemas.OnlySubject, url.QueryEscape(k.subject)), &subjects)
	}
	if err == nil && !slices.Contains(subjects, k.subject) {
		err = ErrOtherSubject
	}
	return err
}

// parse gets the references first, so that a slow registry does not keep other schemas from being parsed.
func (c *Cache) parse(ctx context.Context, d schema.Definition, owner fair.User) (schema.Schema, error) {
	if !c.waiting.TryAcquire(owner, 1) {
		return nil, errors.New("too many schemas are waiting to be parsed")
	}
	defer c.waiting.Release(owner, 1)
	imports, err := formats.Resolve(d, func(ref schema.Reference) (schema.Definition, error) {
		var v schemas.Version
		err := c.get(ctx, fmt.Sprintf("%s/versions/%d?deleted=true", schemas.SubjectPath(ref.Subject), ref.Version), &v)
		if refusal, ok := errors.AsType[*schemas.Error](err); ok && refusal.Status() == http.StatusNotFound {
			err = &schema.SyntaxError{Message: fmt.Sprintf("its reference to version %d of subject %.200q is missing", ref.Version, ref.Subject)}
		}
		return v.Definition, err
	})
	if err != nil {
		return nil, err
	}
	if c.shared != nil {
		return c.shared.parseOnce(ctx, d, imports)
	}
	if err := c.parsing.Acquire(ctx, owner, 1); err != nil {
		return nil, err
	}
	defer c.parsing.Release(owner, 1)
	return formats.Parse(d, imports)
}

// parseOnce keeps its results under a digest of the texts, so it gives a user only what the registry has just let that user read.
func (c *Cache) parseOnce(ctx context.Context, d schema.Definition, imports []schema.Import) (schema.Schema, error) {
	digest := sha256.New()
	for _, i := range append(imports, schema.Import{Name: string(d.Type), Text: d.Text}) {
		fmt.Fprintf(digest, "%q%d:%s", i.Name, len(i.Text), i.Text)
	}
	k, user := key{subject: string(digest.Sum(nil))}, fair.UserOf(ctx)
	if e := c.parsed(k, nil); e != nil {
		return e.schema, e.err
	}
	if err := c.parsing.Acquire(ctx, user, 1); err != nil {
		return nil, err
	}
	defer c.parsing.Release(user, 1)
	e := c.parsed(k, nil) // by the request before this one
	if e == nil {
		s, err := formats.Parse(d, imports)
		e = c.parsed(k, &entry{key: k, answer: answer{schema: s, err: err, owner: user}})
	}
	return e.schema, e.err
}

// parsed returns the entry of a digest. If there is none, it adds and returns otherwise, which may be nil.
func (c *Cache) parsed(k key, otherwise *entry) *entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[k]; e != nil {
		c.recent[e.owner].MoveToBack(e.element)
		return e
	}
	if otherwise != nil {
		c.add(otherwise)
	}
	return otherwise
}
