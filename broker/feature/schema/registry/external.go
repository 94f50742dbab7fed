package registry

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/registry/catalog"
	"millrace/broker/feature/schema/schemaconfig"
	"millrace/broker/feature/schema/schemas"
)

// askExternal passes a read on to the external registry. That sees only the broker's login, so the ACLs are checked here.
func (s *Service) askExternal(ctx context.Context, from *caller, q schemas.Request) (any, error) {
	r, err := s.newRequest(ctx, from, q)
	switch {
	case err != nil:
		return nil, err
	case r.route.change != "":
		return nil, refuse(schemas.NotPermitted, "The cluster only reads from its external registry (%s). Send changes to that directly.",
			schemaconfig.RegistryURL)
	}
	switch err := r.authorize(externalRelations{r}); {
	case err != nil:
		return nil, err
	case isListing(q) && r.subject == catalog.Global && !r.mayDoAll():
		return r.listExternal()
	case slices.Contains(r.route.path, "schema"):
		var v schemas.Version // the text by itself need not be JSON
		err = r.callExternal(r.route.path[:len(r.route.path)-1], &v)
		return plainText(v.Text), err
	}
	var answer json.RawMessage
	err = r.callExternal(r.route.path, &answer)
	return answer, err
}

// externalTarget builds a target from the parts that were checked, so that the other registry cannot read it differently.
func (r *request) externalTarget(path []string) string {
	values := map[string]string{"{subject}": r.subject, "{version}": r.version, "{id}": r.id}
	var target strings.Builder
	for _, part := range path {
		if value, ok := values[part]; ok {
			part = strings.ReplaceAll(url.PathEscape(value), ".", "%2E")
		}
		target.WriteString("/" + part)
	}
	return target.String() + "?" + r.query.Encode()
}

// callExternal also encodes the body anew, for the reason of externalTarget.
func (r *request) callExternal(path []string, answer any) error {
	var body any
	if r.posted != nil {
		body = r.posted
	}
	return externalError(r.external.Call(r.ctx, r.route.method, strings.TrimSuffix(r.externalTarget(path), "?"), body, answer))
}

// externalError keeps the refusals that concern the request, and not the broker's login.
func externalError(err error) error {
	if refusal, ok := err.(*schemas.Error); err == nil || ok && refusal.Status() >= http.StatusNotFound && refusal.Status() < 600 {
		return err
	}
	return refuse(schemas.ForwardingFailed, "the external registry has failed: %.500s", err.Error())
}

// listExternal answers with subjects, or with objects that have one. The offset and the limit count only those that the caller may see.
func (r *request) listExternal() (any, error) {
	var failure error
	answer, err := page(r, func(yield func(json.RawMessage) bool) {
		for _, name := range []string{"offset", "limit", schemas.After} { // page has read them by now
			r.query.Del(name)
		}
		for item, err := range schemas.List[json.RawMessage](r.ctx, r.external, r.externalTarget(r.route.path)) {
			if failure = externalError(err); failure != nil {
				return
			}
			var named subjectVersion
			hasSubject := json.Unmarshal(item, &named.Subject) == nil || json.Unmarshal(item, &named) == nil
			if hasSubject && r.maySee(named.Subject) && !yield(item) {
				return
			}
		}
	})
	return answer, cmp.Or(failure, err)
}

type externalRelations struct{ *request }

func (r externalRelations) uses(id schema.ID) versionNames {
	return func(yield func(catalog.Name, error) bool) {
		number, err := r.external.NumberOf(r.ctx, id)
		if err != nil {
			yield(catalog.Name{}, externalError(err))
			return
		}
		for v, err := range schemas.List[subjectVersion](r.ctx, r.external, fmt.Sprintf("/schemas/ids/%d/versions?deleted=true", number)) {
			if !yield(catalog.Name{Subject: v.Subject, Number: v.Version}, externalError(err)) {
				return
			}
		}
	}
}

func (r externalRelations) referrers(n catalog.Name) versionNames {
	return func(yield func(catalog.Name, error) bool) {
		if n.Number <= 0 { // the latest version may be another one when it is read
			return
		}
		target := fmt.Sprintf("%s/versions/%d/referencedby?deleted=true", schemas.SubjectPath(n.Subject), n.Number)
		for id, err := range schemas.List[int32](r.ctx, r.external, target) {
			if refusal, ok := err.(*schemas.Error); ok && refusal.Status() == http.StatusNotFound { // the caller must not learn that
				return
			} else if err != nil {
				yield(n, externalError(err))
				return
			}
			for referrer, err := range r.uses(schema.ID{Number: id}) {
				if !yield(referrer, err) {
					return
				}
			}
		}
	}
}
